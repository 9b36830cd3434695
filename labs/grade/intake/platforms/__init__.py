"""The gradebook platforms, one module for each."""
