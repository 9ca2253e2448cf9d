from coflux import task


@task
def string_hash():
    return hash("coflux")
