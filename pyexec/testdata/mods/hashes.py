from coflux import task


@task
def hashed():
    return hash("coflux")
