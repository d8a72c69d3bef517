"use strict";
// Continues searches, follows new records, opens a record in place, and copies commands. All content
// comes from the addresses of ordinary links, which also work without this script. `load` and `pause`
// are in console.js.
const ROWS_MAX = 1000; // a page that is open all day must not grow all day
const ROWS_AT_ONCE = 50;
const COUNT_REQUESTS_MAX = 40; // about a minute; then the count waits for a click
const FOLLOW_PAUSE_MS = 1000;
const rows = document.getElementById("rows");
const bar = document.getElementById("status");
const width = () => rows.parentElement.tHead.rows[0].cells.length;

const show = (page, where) => {
  const found = [...page.getElementById("rows").children];
  if (found.length) {
    rows.closest("table").hidden = false;
    document.getElementById("empty")?.remove();
  }
  rows[where](...found);
  document.getElementById("notices").replaceWith(page.getElementById("notices"));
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

// One button stops and continues a search. It is never replaced meanwhile, which could lose a click.
// When the list has enough rows, further requests only count.
const search = (link) => {
  let address = link.href;
  let searches = false;
  let stopped = false;
  const isCounted = () => bar.querySelector("progress").matches(`[max="${bar.querySelector("progress").value}"]`);
  const run = async (enough) => {
    [searches, stopped, toggle.textContent] = [true, false, "Stop"];
    note("");
    let retry = null;
    try {
      for (let counts = 0; address && !stopped && !retry;) {
        const isFull = rows.children.length >= enough;
        if (isFull && (isCounted() || ++counts > COUNT_REQUESTS_MAX)) break;
        const page = await load(isFull ? `${address}&count=1` : address, "rows");
        show(page, "append");
        bar.querySelector("progress").replaceWith(page.querySelector("progress"));
        document.getElementById("searched").replaceChildren(...page.getElementById("searched").childNodes);
        document.getElementById("empty")?.replaceWith(page.getElementById("empty"));
        retry = page.querySelector("[data-retry]");
        address = (retry ?? page.querySelector("[data-search]"))?.href;
      }
    } catch (error) {
      note(`The search has stopped. ${error.message}`);
    }
    [searches, toggle.textContent] = [false, retry?.textContent ?? "Continue"];
    if (!address) toggle.remove();
  };
  const toggle = button("Continue", () => {
    if (searches) [stopped, toggle.textContent] = [true, "Stopping…"]; else run(rows.children.length + ROWS_AT_ONCE);
  });
  link.replaceWith(toggle);
  run(ROWS_AT_ONCE);
};

// A last row says that rows were removed, because the link to older ones no longer joins the list.
const trim = () => {
  if (rows.children.length <= ROWS_MAX) return;
  while (rows.children.length >= ROWS_MAX) rows.lastElementChild.remove();
  const row = Object.assign(rows.insertRow(), { className: "gap" });
  Object.assign(row.insertCell(), { colSpan: width(), textContent: "Earlier rows were removed from this list. Reload the page to browse them." });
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
        const arrived = show(page, "prepend");
        for (const row of arrived) row.classList.add("new");
        if (arrived.length) document.querySelectorAll("[data-outdates]").forEach((each) => each.remove());
        trim();
        address = page.querySelector("[data-follow]").href;
        note("Following.");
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

const copy = async (button) => {
  const code = button.previousElementSibling;
  getSelection().selectAllChildren(code);
  // Browsers give the clipboard only to secure pages; elsewhere the text is selected.
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = "Copied";
  } catch {
    button.textContent = document.execCommand("copy") ? "Copied" : "Press Ctrl-C";
  }
};

const showCopyButtons = (root) => root.querySelectorAll("[data-copy]").forEach((each) => { each.hidden = false; });

// The search's parameters go along, so that the opened record highlights the same matches.
const showRecord = async (cell, link) => {
  const address = new URL(link.href);
  new URLSearchParams(location.search).forEach((value, name) => address.searchParams.append(name, value));
  try {
    cell.replaceChildren((await load(address, "record")).getElementById("record"));
    cell.firstChild.removeAttribute("id");
    showCopyButtons(cell);
  } catch (error) {
    cell.textContent = error.message;
  }
};

const toggleRecord = (row) => {
  const link = row.querySelector("[data-open]");
  const opens = row.classList.toggle("open");
  link.setAttribute("aria-expanded", opens);
  if (!opens) return row.nextElementSibling?.remove();
  const detail = rows.insertRow(row.sectionRowIndex + 1);
  detail.className = "detail";
  return showRecord(Object.assign(detail.insertCell(), { colSpan: width(), textContent: "Loading…" }), link);
};

rows?.addEventListener("click", (event) => {
  if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  const row = event.target.closest("tr");
  const link = event.target.closest("a");
  if (link?.matches("[data-view]")) showRecord(row.firstChild, link);
  else if (row.matches(".detail, .gap") || (!link && !getSelection().isCollapsed)) return;
  else toggleRecord(row);
  event.preventDefault();
});

document.addEventListener("click", ({ target }) => target.matches("[data-copy]") && copy(target));
showCopyButtons(document);
document.querySelectorAll("[data-follow]").forEach(follow);
document.querySelectorAll("[data-search]").forEach(search);
