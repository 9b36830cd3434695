"""The last stage of the assignment that this solution has."""

STAGE: int = 9
