"""The caller's side of map() and imap(). _runtime/_executing/_batch.py executes the batches."""
