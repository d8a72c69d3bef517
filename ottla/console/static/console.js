"use strict";
// The part of a page with data-refresh is loaded again while the page is seen: after so many
// milliseconds, or as many more as the broker asks for. The keyboard's place and what was scrolled to
// stay. A page that does not load says so and goes on trying.
const ANSWER_TIMEOUT_MS = 60000;
const FOCUSABLE = "a[href], button, summary";
let pauses = [0, 0]; // the last two that the broker asked for: one slow answer does not count

const pause = (least) => new Promise((wake) => setTimeout(wake, Math.max(least, Math.min(...pauses))));

// Returns the page at an address, which must have the element `id`; throws a sentence.
const load = async (address, id) => {
  let text;
  try {
    const response = await fetch(address, { signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS) });
    pauses = [pauses[1], Number(response.headers.get("Ottla-Pause-Ms"))];
    text = await response.text();
  } catch {
    throw new Error("This broker does not answer; the others have the same console.");
  }
  const page = new DOMParser().parseFromString(text, "text/html");
  if (!page.getElementById(id)) throw new Error((page.querySelector("[role=alert]") ?? page.body).textContent);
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
  const isInUse = () => part.querySelector("details[open], :active, .wide:focus") || !getSelection().isCollapsed;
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
