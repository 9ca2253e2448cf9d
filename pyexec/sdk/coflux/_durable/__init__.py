"""Records and replays what the steps of a durable run observe."""
