"""Count page views per minute and URL with Spark into Parquet files, exactly once.

    python examples/engines/spark_views.py localhost:9092 /data/spark DIRECTORY-WITH-JARS

It goes on at its checkpoint in that directory, also after it was killed. Let Spark read the files:
it knows which of them belong to a batch that was finished.
"""

import sys
from pathlib import Path

from pyspark.sql import SparkSession
from pyspark.sql import functions as f


def main(kafka: str, directory: str, jars: str) -> None:
    """Run the query until it is stopped."""
    spark = (
        SparkSession.builder.master("local[2]")
        .config("spark.jars", ",".join(map(str, Path(jars).glob("*.jar"))))
        .config("spark.sql.shuffle.partitions", 2)
        .config("spark.driver.bindAddress", "127.0.0.1")
        .config("spark.driver.host", "127.0.0.1")
        .config("spark.ui.enabled", value=False)
        .getOrCreate()
    )
    records = (
        spark.readStream.format("kafka")
        .option("kafka.bootstrap.servers", kafka)
        .option("kafka.isolation.level", "read_committed")
        .option("subscribe", "page-views")
        .option("startingOffsets", "earliest")
        .load()
    )
    view = f.from_json(f.col("value").cast("string"), "url STRING, at_time TIMESTAMP")
    counts = (
        records.select(view.alias("view"))
        .select("view.*")
        .withWatermark("at_time", "5 seconds")
        .groupBy(f.window("at_time", "1 minute"), "url")
        .count()
        .select(f.col("window.start").alias("minute"), "url", "count")
    )
    query = (
        counts.writeStream.format("parquet")
        .option("path", f"{directory}/views-per-minute")
        .option("checkpointLocation", f"{directory}/checkpoint")
        .option("compression", "zstd")
        .start()
    )
    query.awaitTermination()


if __name__ == "__main__":
    main(*sys.argv[1:])
