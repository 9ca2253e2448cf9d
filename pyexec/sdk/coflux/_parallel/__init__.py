"""The caller's side of map() and imap(). _runtime/_batch.py executes the batches."""
