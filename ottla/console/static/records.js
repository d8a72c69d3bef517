"use strict";
// A search goes on by itself, the newest records can be followed, and commands can be copied. What is
// shown comes from the same addresses that the links have, which work without this. `load` and
// `pause` are those of console.js.
const ROWS_MAX = 1000; // a page that is open all day must not grow all day
const ROWS_AT_ONCE = 50;
const FOLLOW_PAUSE_MS = 1000;
const rows = document.getElementById("rows");
const bar = document.getElementById("status");

const show = (page, where) => {
  const found = [...page.getElementById("rows").children];
  if (found.length) {
    rows.closest("table").hidden = false;
    document.getElementById("empty")?.remove();
  }
  rows[where](...found);
  return found;
};

const button = (name, act) => {
  const made = document.createElement("button");
  made.type = "button";
  made.textContent = name;
  made.addEventListener("click", act);
  return made;
};

const note = (text) => {
  const line = bar.querySelector("[data-note]") ?? bar.appendChild(document.createElement("span"));
  line.dataset.note = "";
  line.setAttribute("role", "status");
  line.textContent = text;
};

// One button stops a search and lets it go on. It is never taken out meanwhile: a click would be lost.
const search = (link) => {
  let address = link.href;
  let searches = false;
  let stopped = false;
  const run = async () => {
    const enough = rows.children.length + ROWS_AT_ONCE;
    [searches, stopped, toggle.textContent] = [true, false, "Stop"];
    note("");
    try {
      while (address && !stopped && rows.children.length < enough) {
        const page = await load(address, "rows");
        show(page, "append");
        bar.querySelector("progress").replaceWith(page.querySelector("progress"));
        document.getElementById("searched").textContent = page.getElementById("searched").textContent;
        document.getElementById("empty")?.replaceWith(page.getElementById("empty"));
        address = page.querySelector("[data-search]")?.href;
      }
    } catch (error) {
      note(`The search does not go on. ${error.message}`);
    }
    [searches, toggle.textContent] = [false, "Search on"];
    if (!address) toggle.remove();
  };
  const toggle = button("Search on", () => {
    if (searches) [stopped, toggle.textContent] = [true, "Stopping…"]; else run();
  });
  link.replaceWith(toggle);
  if (rows.children.length < ROWS_AT_ONCE) run();
};

const follow = (link) => {
  let address = link.href;
  let presses = 0; // each press ends what the one before began, even in the middle of a request
  const run = async (press) => {
    for (; press === presses; await pause(FOLLOW_PAUSE_MS)) {
      if (document.hidden) continue;
      try {
        const page = await load(address, "rows");
        if (press !== presses) return;
        for (const old of rows.querySelectorAll(".new")) old.classList.remove("new");
        for (const row of show(page, "prepend")) row.classList.add("new");
        while (rows.children.length > ROWS_MAX) rows.lastElementChild.remove();
        const fresh = page.querySelector("[data-follow]");
        address = fresh.href;
        note(fresh.dataset.missed ? `Following. ${Number(fresh.dataset.missed).toLocaleString("en")} came too fast to be shown.` : "Following.");
      } catch (error) {
        if (press === presses) note(`Trying again. ${error.message}`);
      }
    }
  };
  const toggle = button("Follow", () => {
    const follows = ++presses % 2 === 1;
    toggle.textContent = follows ? "Pause" : "Follow";
    if (follows) run(presses); else note("Paused.");
  });
  link.replaceWith(toggle);
};

for (const copy of document.querySelectorAll("[data-copy]")) {
  copy.hidden = false;
  copy.addEventListener("click", async () => {
    const code = copy.previousElementSibling;
    getSelection().selectAllChildren(code);
    // Browsers give the clipboard to secure pages only; elsewhere the text is selected.
    try {
      await navigator.clipboard.writeText(code.textContent);
      copy.textContent = "Copied";
    } catch {
      copy.textContent = document.execCommand("copy") ? "Copied" : "Press Ctrl-C";
    }
  });
}

document.querySelectorAll("[data-follow]").forEach(follow);
document.querySelectorAll("[data-search]").forEach(search);
