"""What the judges of the OpenAPI document need: nodes, and the configuration of Schemathesis."""
