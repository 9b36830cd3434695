"""The situations of lab 3."""

SITUATIONS = []
