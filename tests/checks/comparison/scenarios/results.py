"""Each broker as its own result backend: states, groups, chords and expiry."""

from celery import chord, group

from tests.checks.comparison.stage import PATIENCE_S


def _app(stage, **settings):
    app = stage.app(result_backend=stage.url, **settings)
    app.set_current()
    return app


def states(stage):
    app = _app(stage, task_track_started=True, result_extended=True)
    held = app.tasks["hold"].delay("held")
    stage.see("before", [held.state, stage.error_of(held.get, 0.2)])
    stage.worker(app)
    stage.wait_for("held")
    stage.disturb("celery---states")
    stage.see("running", held.state)
    stage.release()
    stage.see("after", [held.get(PATIENCE_S), held.state, held.name, held.args])
    failed = app.tasks["fail"].delay()
    stage.see("failed", [stage.error_of(failed.get, PATIENCE_S), "no such" in failed.traceback])
    for name, result in {"success": held, "failure": failed}.items():
        app.backend.mark_as_started(result.id)
        stage.see(f"late start after a {name}", app.AsyncResult(result.id).state)
    held.forget()
    stage.see("forgotten", held.state)


def workflows(stage):
    app = _app(stage, task_acks_late=True)
    stage.worker(app, "-c", "2")
    add, total, fail, note = (app.tasks[name] for name in ("add", "total", "fail", "note"))

    def sums(count, **options):
        return [add.s(each, each).set(**options) for each in range(count)]

    saved = group(sums(5))()
    saved.save()
    stage.see("group", saved.get(PATIENCE_S))
    stage.see("restored group", app.GroupResult.restore(saved.id).get(PATIENCE_S))
    ordered = chord(sums(100))(add.s([]))
    stage.disturb("celery---states")
    stage.see("chord", ordered.get(PATIENCE_S))
    stage.see("ignored", chord(sums(3, ignore_result=True))(total.s()).get(PATIENCE_S))
    nested = chord([chord(sums(3), total.s()), add.s(1, 1) | add.s(1)])(add.s([]))
    stage.see("nested", nested.get(PATIENCE_S))
    failed = chord([*sums(2), fail.s()])(total.s().on_error(note.si("errback")))
    stage.see("failed chord", type(failed.get(PATIENCE_S, propagate=False)).__name__)
    stage.see("failed chain", stage.error_of((fail.s() | add.s(1))().get, PATIENCE_S))
    stage.wait_for("errback")


def expiry_and_size(stage):
    app = _app(stage, result_expires=5)
    app.backend.mark_as_done("brief", 1)
    stage.see("fresh", app.AsyncResult("brief").state)
    stage.until(lambda: app.AsyncResult("brief").state == "PENDING", "the expiry")
    stage.see("error of 20 MB", stage.error_of(app.backend.mark_as_done, "big", "x" * 20_000_000))


def callbacks(stage):
    app, seen = _app(stage), []
    stage.worker(app)
    first, second = (app.tasks["note"].delay(each) for each in ("first", "second"))
    first.then(seen.append)
    second.get(PATIENCE_S)
    stage.see("calls before it is read", len(seen))
    first.get(PATIENCE_S)
    stage.see("calls", len(seen))
