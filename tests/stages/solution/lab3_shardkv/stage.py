"""The last stage of the assignment that this solution implements."""

STAGE: int = 10
