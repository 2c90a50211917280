"""One module for each test. The name of a test is the name of its module, with hyphens."""
