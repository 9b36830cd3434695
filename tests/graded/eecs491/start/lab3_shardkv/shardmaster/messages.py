"""The messages from clerks to masters. See common/protocol.py for examples of messages."""
