"""A minimal lab for the tests of the simulation."""
