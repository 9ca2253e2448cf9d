"""@workflow(cleanup=): interrupts the function, and lets it make calls while it unwinds."""
