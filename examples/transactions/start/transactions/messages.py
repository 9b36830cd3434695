"""Your own messages, including `TxPrepare`, `TxCommit` and `TxAbort` (see "The protocol" in README.md)."""
