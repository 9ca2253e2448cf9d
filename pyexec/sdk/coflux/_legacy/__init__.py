"""Code that only stored data needs. It is imported when such data is met."""
