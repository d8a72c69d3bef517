"""Use the console's new pages, which it prints."""

from urllib.request import ProxyHandler, build_opener

from harness import broker

from ottla.client.blocking import Admin, Producer


def visit(path, form=None):
    with build_opener(ProxyHandler({})).open(f"http://{ready['http']}{path}", form, timeout=60) as page:
        return page.read().decode()


if __name__ == "__main__":
    with broker() as ready, Admin(ready["grpc"]) as admin, Producer(ready["grpc"]) as producer:
        admin.create_queue("jobs", partitions=1)
        producer.send_and_wait("jobs", {"title": "Amerika"})
        for route, path in [
            ("/jobs", "/jobs?queue=jobs&state=waiting"),
            ("/job", "/job?queue=jobs&id=jobs:0:0"),
            ("/topics/{topic}/records.{suffix}", "/topics/jobs/records.csv"),
            ("/topics/{topic}/records.{suffix}", "/topics/jobs/records.jsonl"),
        ]:
            assert "Amerika" in visit(path), path
            print("GET", route)
        visit("/jobs", b"queue=jobs&state=waiting&action=cancel&ids=jobs:0:0&confirmed=1")
        assert not admin.list_jobs("jobs", "waiting").jobs
        print("POST /jobs")
    print("done")
