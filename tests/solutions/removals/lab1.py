"""The situations of lab 1."""

SITUATIONS = []
