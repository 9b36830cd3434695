"""Mistakes from which the tests of lab 1 have learned."""

MISTAKES = {}
