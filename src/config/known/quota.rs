//! Quotas of clients.

known! { OF_CLIENTS:
    "consumer_byte_rate" Long("9223372036854775807") From(1), Dynamic,
        "The maximum bytes per second that the client can fetch.";
    "controller_mutation_rate" Double("2147483647") Any, Dynamic,
        "The maximum number of partitions per second that the client can create or delete.";
    "producer_byte_rate" Long("9223372036854775807") From(1), Dynamic,
        "The maximum bytes per second that the client can produce.";
    "request_percentage" Double("2147483647") Any, Dynamic,
        "The maximum percentage of a broker thread's time that the client's requests can use.";
}

known! { OF_ADDRESSES:
    "connection_creation_rate" Int("2147483647") From(1), Dynamic,
        "The maximum number of new connections per second from the IP address.";
}
