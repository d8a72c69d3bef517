"""Run the fault drill of this example, under the path that earlier releases documented."""

import runpy
from pathlib import Path

if __name__ == "__main__":
    drill = Path(__file__).resolve().parents[1] / "drills" / "warehouse" / "demo.py"
    runpy.run_path(str(drill), run_name="__main__")
