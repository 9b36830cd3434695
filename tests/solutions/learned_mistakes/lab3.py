"""Mistakes from which the tests of lab 3 have learned."""

MISTAKES = {}
