"""Mistakes from which the tests of lab 2 have learned."""

MISTAKES = {}
