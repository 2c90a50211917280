"""One module for each judge. The name of a judge is the name of its module, with hyphens."""
