"""Print what Spark has counted: ``python -m compat.clients.spark.read_parquet DIRECTORY``."""

import sys

from pyspark.sql import SparkSession
from pyspark.sql import functions as f


def main(directory: str) -> None:
    """Read what finished batches have written."""
    spark = (
        SparkSession.builder.master("local[1]")
        .config("spark.driver.bindAddress", "127.0.0.1")
        .config("spark.driver.host", "127.0.0.1")
        .config("spark.ui.enabled", value=False)
        .getOrCreate()
    )
    minute = f.date_format("minute", "yyyy-MM-dd HH:mm")
    for row in spark.read.parquet(directory).select(minute, "url", "count").collect():
        print(*row, sep=" | ")


if __name__ == "__main__":
    main(sys.argv[1])
