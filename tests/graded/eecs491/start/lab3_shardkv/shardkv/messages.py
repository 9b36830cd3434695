"""The messages from clerks and masters to groups, and between groups. See common/protocol.py for examples."""
