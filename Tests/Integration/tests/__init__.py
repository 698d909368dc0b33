"""The integration tests, with one file per feature or guarantee."""
