"""connect(), Executor and the joblib backend."""
