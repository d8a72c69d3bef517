"use strict";
// Refreshes the element with data-refresh while the page is visible: after that many milliseconds, or
// later if the broker asks for it. Focus and scroll positions are kept. If a refresh fails or has to
// wait, the page says so. Also shows times in the zone that the user chose. See forms.py for forms.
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
    const typed = /^(\d{4})-(\d\d?)-(\d\d?)(?:[T _](\d\d?)(:\d\d(?::[\d.]+)?)?)?$/i.exec(input.value.trim());
    const two = (part) => (typed[part] ?? "").padStart(2, "0");
    const text = typed && `${typed[1]}-${two(2)}-${two(3)}T${two(4)}${typed[5] ?? ":00"}`;
    if (text && !Number.isNaN(Date.parse(text))) input.value = text + offsetOf(new Date(text)).text;
  }
});

const TYPED = "input:not([type=hidden], [type=checkbox]), textarea";

// Puts a message after the field whose text or name it mentions, or else at the end of the form.
const showMistake = (form, message) => {
  const fields = [...form.querySelectorAll(TYPED)];
  const byLength = fields.filter((each) => each.value.trim()).sort((a, b) => b.value.length - a.value.length);
  const field = byLength.find((each) => message.includes(`'${each.value.trim()}'`))
    ?? fields.find((each) => message.toLowerCase().split(" ", 2).includes(each.name))
    ?? byLength.find((each) => each.type !== "password" && message.includes(each.value.trim()))
    ?? (fields.length === 1 ? fields[0] : null);
  const line = Object.assign(document.createElement("p"), { className: "mistake", role: "alert", textContent: message });
  if (!field) return form.append(line);
  (form.matches(".fields") ? field.closest("label") ?? field : form.lastChild).after(line);
  field.ariaInvalid = "true";
  return field.focus();
};

// A mistake keeps the form, so the script sends it. A question changes nothing, and is requested
// again to be shown.
let isRepeated = false;
document.addEventListener("submit", async (event) => {
  const { target: form, submitter } = event;
  const isPosted = form.getAttribute("method") === "post";
  if (isRepeated || !form.querySelector(TYPED) || !(isPosted || "asks" in form.dataset)) return;
  event.preventDefault();
  const address = new URL(form.getAttribute("action") ?? "", location.href);
  const fields = new URLSearchParams(new FormData(form, submitter));
  if (!isPosted) address.search = fields;
  let message = "This broker does not respond. Check whether the change was made before you retry.";
  try {
    const response = await fetch(address, isPosted ? { method: "POST", body: fields } : {});
    if (response.redirected) return location.assign(response.url);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (response.ok || [401, 409].includes(response.status)) {
      isRepeated = true;
      form.requestSubmit(submitter);
      isRepeated = false;
      return;
    }
    message = (page.querySelector("[role=alert]") ?? page.body).textContent;
  } catch { /* the message is above */ }
  form.querySelector(".mistake")?.remove();
  for (const each of form.querySelectorAll("[aria-invalid]")) each.ariaInvalid = null;
  showMistake(form, message);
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

// Back and a reload must neither send a form again nor repeat its message.
const here = new URL("posted" in document.body.dataset ? document.referrer || document.querySelector(".brand").href : location.href);
if (here.origin === location.origin && ("posted" in document.body.dataset || here.searchParams.has("done"))) {
  here.searchParams.delete("done");
  history.replaceState(null, "", here);
}

// On a page that Back has restored, a click is a new request, not the second half of a double click.
addEventListener("pageshow", ({ persisted }) => {
  if (persisted) for (const token of document.getElementsByName("once")) token.value += "+";
});

// Replaces the password that the browser keeps (see login.py), and then follows the link.
document.addEventListener("click", (event) => {
  const link = event.target.closest("[data-log-out]");
  if (!link) return;
  event.preventDefault();
  const request = new XMLHttpRequest();
  request.open("POST", new URL("logout", document.querySelector(".brand").href), true, "logged-out", "logged-out");
  request.addEventListener("loadend", () => {
    if (request.status === 204) location.replace(link.href);
    else alert("The broker did not confirm the logout. Close the browser to log out.");
  });
  request.send();
});

let pointer = null;
document.addEventListener("pointermove", ({ clientX, clientY }) => { pointer = [clientX, clientY]; });
document.documentElement.addEventListener("pointerleave", () => { pointer = null; });

// What a click on an element, or within it, would open or send.
const identity = (element) => [element, ...element.querySelectorAll("a[href], button, input[type=hidden]")]
  .map((each) => each.href ?? (each.name === "once" ? "" : each.value ?? "")).join("\n").trim();
const CONTROL = "a[href], form, details";
const pointedAt = (part) => {
  const element = pointer && document.elementFromPoint(...pointer);
  if (!part.contains(element)) return "";
  const row = element.closest("tr");
  const target = element.closest(CONTROL) ?? row?.querySelector(CONTROL);
  return target ? `${row?.cells[0].querySelector("a")?.href} ${identity(target)}` : "";
};

// Returns false, and changes nothing, if another row or control would be under the pointer.
const replace = (part, fresh) => {
  const [focused, old, pointed, top] = [document.activeElement, [...part.childNodes], pointedAt(part), scrollY];
  const nameOf = (each) => `${each.tagName} ${identity(each.closest(CONTROL) ?? each)}`;
  const alike = () => [...part.querySelectorAll(FOCUSABLE)].filter((each) => nameOf(each) === nameOf(focused));
  const place = part.contains(focused) ? alike().indexOf(focused) : -1;
  const scrolled = [...part.querySelectorAll(".wide")].map((each) => each.scrollLeft);
  const put = (nodes) => {
    part.replaceChildren(...nodes);
    part.querySelectorAll(".wide").forEach((each, index) => { each.scrollLeft = scrolled[index] ?? 0; });
  };
  put(fresh.childNodes);
  const holdsStill = !pointed || pointedAt(part) === pointed;
  if (!holdsStill) {
    put(old);
    scrollTo(scrollX, top);
  }
  if (place >= 0) alike()[place]?.focus({ preventScroll: true });
  return holdsStill;
};

const isEdited = (field) => {
  if (field.options) return field.selectedIndex !== Math.max(0, [...field.options].findIndex((each) => each.defaultSelected));
  return ["checkbox", "radio"].includes(field.type) ? field.checked !== field.defaultChecked : field.value !== field.defaultValue;
};

const whyPaused = (part) => {
  const fields = [...part.querySelectorAll("input, textarea, select")];
  if (fields.some((each) => each === document.activeElement || isEdited(each))) return "a form is being filled in";
  if (part.querySelector("details[open]")) return "a section is expanded";
  if (!getSelection().isCollapsed && getSelection().containsNode(part, true)) return "text is selected";
  return part.querySelector(":active, .wide:focus") ? "the list is in use" : "";
};

// The reasons why a list is incomplete are refreshed with it.
const withGaps = (page, id) => {
  const part = page.getElementById(id);
  part.prepend(page.getElementById("gaps"));
  return part;
};

const keepCurrent = async (part) => {
  withGaps(document, part.id);
  const notice = document.getElementById("stale");
  for (let loadedAt = new Date(); ;) {
    await pause(Number(part.dataset.refresh));
    if (document.hidden) continue;
    let [paused, failure] = [whyPaused(part), ""];
    try {
      const page = paused ? null : await load(location.href, part.id);
      paused ||= whyPaused(part);
      if (!paused && !replace(part, withGaps(page, part.id))) paused = "the pointer is on a row that would move";
    } catch (error) {
      failure = error.message;
    }
    const since = loadedAt.toLocaleTimeString([], isUtc ? { timeZone: "UTC" } : {});
    notice.textContent = paused ? `Updates are paused while ${paused}. The last one was at ${since}.` : `Not updated since ${since}. ${failure}`;
    notice.hidden = !paused && !failure;
    notice.classList.toggle("warn", !failure);
    part.classList.toggle("stale", Boolean(failure));
    if (notice.hidden) loadedAt = new Date();
  }
};

document.querySelectorAll("[data-refresh]").forEach(keepCurrent);
