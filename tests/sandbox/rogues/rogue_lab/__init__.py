"""A package for the tests of the sandbox. Its servers try to communicate without the simulated network."""
