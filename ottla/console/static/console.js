"use strict";
// Refreshes the element with data-refresh while the page is visible: after that many milliseconds, or
// later if the broker asks for it. Focus and scroll positions are kept. If a refresh fails, the page
// says so and retries. Also shows times in the zone that the user chose.
const RESPONSE_TIMEOUT_MS = 60000;
const FOCUSABLE = "a[href], button, summary";
let pauses = [0, 0]; // the last two that the broker asked for, so that one slow response does not count

const pause = (least) => new Promise((wake) => setTimeout(wake, Math.max(least, Math.min(...pauses))));

let isUtc = false;
try {
  isUtc = localStorage.getItem("zone") === "UTC";
} catch { /* storage is blocked, so the choice lasts for one page */ }

const offsetOf = (date) => {
  const minutes = isUtc ? 0 : -date.getTimezoneOffset();
  const clock = new Date(Math.abs(minutes) * 60000).toISOString().slice(11, 16);
  return { minutes, text: `${minutes < 0 ? "-" : "+"}${clock}` };
};

const showTimes = (root) => {
  for (const time of root.querySelectorAll("time[data-ms]")) {
    const date = new Date(Number(time.dataset.ms));
    if (!(date.getUTCFullYear() < 9999)) continue;
    time.textContent = new Date(+date + offsetOf(date).minutes * 60000).toISOString().replace("T", " ").slice(0, -1);
    time.title = date.toISOString();
  }
  for (const zone of root.querySelectorAll("[data-zone]")) zone.textContent = isUtc ? "UTC" : "local";
};

const zone = document.getElementById("zone");
const showZone = () => {
  zone.textContent = isUtc ? "UTC" : "Local time";
  zone.hidden = false;
  showTimes(document);
};
zone.addEventListener("click", () => {
  isUtc = !isUtc;
  try {
    localStorage.setItem("zone", isUtc ? "UTC" : "local");
  } catch { /* as above */ }
  showZone();
});
showZone();

// A time typed without a zone means the zone in which times are shown, not the broker's.
document.addEventListener("submit", ({ target }) => {
  for (const input of target.querySelectorAll("[data-time]")) {
    const typed = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::[\d.]+)?))?$/.exec(input.value.trim());
    const text = typed && `${typed[1]}T${typed[2] ?? "00:00"}`;
    if (text && !Number.isNaN(Date.parse(text))) input.value = text + offsetOf(new Date(text)).text;
  }
});

// Returns the page at an address, which must have the element `id`. Throws an error for the user.
const load = async (address, id) => {
  let text;
  try {
    const response = await fetch(address, { headers: { "Ottla-Refresh": "1" }, signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) });
    pauses = [pauses[1], Number(response.headers.get("Ottla-Pause-Ms"))];
    text = await response.text();
  } catch {
    throw new Error("This broker does not respond; every other broker serves the same console.");
  }
  const page = new DOMParser().parseFromString(text, "text/html");
  if (!page.getElementById(id)) throw new Error((page.querySelector("[role=alert]") ?? page.body).textContent);
  showTimes(page);
  return page;
};

const replace = (part, fresh) => {
  const focused = document.activeElement;
  const identity = (each) => each.href ?? each.parentElement.outerHTML;
  const alike = () => [...part.querySelectorAll(FOCUSABLE)].filter((each) => identity(each) === identity(focused));
  const place = part.contains(focused) ? alike().indexOf(focused) : -1;
  const scrolled = [...part.querySelectorAll(".wide")].map((each) => each.scrollLeft);
  part.replaceChildren(...fresh.childNodes);
  part.querySelectorAll(".wide").forEach((each, index) => { each.scrollLeft = scrolled[index] ?? 0; });
  if (place >= 0) alike()[place]?.focus({ preventScroll: true });
};

const keepCurrent = async (part) => {
  const notice = document.getElementById("stale");
  const isInUse = () => part.querySelector("details[open], :active, .wide:focus, input:focus") || !getSelection().isCollapsed;
  for (let loadedAt = new Date(); ;) {
    await pause(Number(part.dataset.refresh));
    if (document.hidden || isInUse()) continue;
    try {
      const page = await load(location.href, part.id);
      if (!isInUse()) replace(part, page.getElementById(part.id));
      loadedAt = new Date();
      notice.hidden = true;
    } catch (error) {
      notice.textContent = `Not updated since ${loadedAt.toLocaleTimeString()}. ${error.message}`;
      notice.hidden = false;
    }
    part.classList.toggle("stale", !notice.hidden);
  }
};

document.querySelectorAll("[data-refresh]").forEach(keepCurrent);
