"""Raft, and a key/value service on it. README.md is the assignment."""
