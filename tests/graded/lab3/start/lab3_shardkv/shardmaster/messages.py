"""The messages between clerks, groups and masters. See common/protocol.py for examples of messages."""
