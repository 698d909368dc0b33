"""Shared code for the integration tests: real nodes, a small HTTP client and histories of sent messages."""
