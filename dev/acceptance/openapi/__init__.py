"""What the acceptance tests of the OpenAPI document need: nodes, and the configuration of Schemathesis."""
