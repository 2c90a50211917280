"""A plugin of pytest that fits today's Hypothesis to the tests of etcd3, which are from 2020."""

from hypothesis import HealthCheck, settings

# Each example starts etcdctl, so the default of 100 examples would take minutes.
settings.register_profile("default", max_examples=10, database=None, suppress_health_check=list(HealthCheck))
settings.load_profile("default")
