"""The messages between Paxos peers. See common/protocol.py for examples of messages."""
