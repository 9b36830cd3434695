"""The situations of lab 2."""

SITUATIONS = []
