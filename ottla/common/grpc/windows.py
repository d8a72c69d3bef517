"""The flow control of grpcio's channels and servers."""


def fixed_window(size_bytes: int) -> list[tuple[str, int]]:
    """Return the options that let a peer send this much of a call ahead of its reader.

    Without them, gRPC sizes the window by measuring the link. That takes a ping for every few small
    messages, which costs both ends nearly as much as a message.
    """
    return [
        ("grpc.http2.bdp_probe", 0),
        ("grpc.http2.lookahead_bytes", size_bytes),
        ("grpc.http2.max_frame_size", size_bytes),
    ]
