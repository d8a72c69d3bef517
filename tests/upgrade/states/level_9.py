"""The state that 0.9.0 added."""


async def write(servers, kafka, brokers, round_):
    pass


async def read(servers):
    return {}


async def load(servers, name, stop, replicas):
    return {}
