// Refreshes live pages, and adds two conveniences to forms. Every page also works without it.

// The pause between two refreshes. It is half the polling interval of the console, to add little delay.
const REFRESH_MS = 1000;
// A page may sample the servers for half a minute before it answers.
const TIMEOUT_MS = 45000;
// Live data that is older than this is marked.
const STALE_MS = 10000;
const isLive = "live" in document.body.dataset;

// The moment at which the data behind each age label was read, by this browser's clock.
const readAt = new WeakMap();

function duration(ms) {
  const units = [["d", 86400000], ["h", 3600000], ["m", 60000]];
  const [name, size] = units.find(([, size]) => ms >= 2 * size) ?? ["s", 1000];
  return `${Math.floor(ms / size)}${name}`;
}

function showAges() {
  for (const label of document.querySelectorAll("[data-age]")) {
    if (!readAt.has(label)) readAt.set(label, Date.now() - Number(label.dataset.age));
    const age = Date.now() - readAt.get(label);
    const text = `${duration(age)} ago`;
    if (label.textContent !== text) label.textContent = text;
    label.classList.toggle("stale", isLive && age > STALE_MS);
  }
}

// Whether a refresh would move something that the user is about to click, copy or submit.
function isInUse(panel) {
  const selection = getSelection();
  if (!selection.isCollapsed && selection.containsNode(panel, true)) return true;
  return Boolean(panel.querySelector(":is(td, li) a:is(:hover, :focus-visible), form :focus"));
}

// Makes `old` equal to `fresh`. Nodes that stay keep their focus and their scroll position.
function morph(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  if (old.hasAttribute("data-panel") && isInUse(old)) return;
  for (const { name } of [...old.attributes]) {
    if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  readAt.delete(old);
  const [olds, freshes] = [[...old.childNodes], [...fresh.childNodes]];
  freshes.forEach((node, index) => (olds[index] ? morph(olds[index], node) : old.append(node)));
  olds.slice(freshes.length).forEach((node) => node.remove());
}

// Says why the page is out of date. An empty message removes the warning.
function warn(message) {
  const box = document.getElementById("connection");
  if (box.textContent !== message) box.textContent = message;
  box.className = message ? "notice bad" : "";
  document.body.classList.toggle("outdated", Boolean(message));
  const health = document.getElementById("health");
  if (message && health && health.textContent !== "Unknown") {
    health.textContent = "Unknown";
    health.className = "badge neutral";
  }
}

async function refresh() {
  // The header keeps a refresh from counting as use of the ZooKeeper credentials.
  const options = { headers: { "X-Oxkeeper-Refresh": "1" }, signal: AbortSignal.timeout(TIMEOUT_MS) };
  let response, fresh;
  try {
    response = await fetch(location.href, options);
    fresh = new DOMParser().parseFromString(await response.text(), "text/html");
  } catch {
    return warn("The console does not answer, so this page is out of date. It keeps trying.");
  }
  if (response.status === 401) {
    return warn("Your sign-in has ended, so this page is out of date. Reload it to sign in again.");
  }
  if (!fresh.getElementById("panels")) {
    return warn(`This page is out of date: its refresh failed with HTTP status ${response.status}.`);
  }
  if (isPaused) return;
  warn("");
  for (const id of ["health", "heading", "panels"]) {
    const [old, update] = [document, fresh].map((page) => page.getElementById(id));
    if (old && update) morph(old, update);
  }
  showAges();
}

let isPaused = false;

async function keepRefreshing() {
  const pause = document.getElementById("pause");
  pause.hidden = false;
  pause.addEventListener("click", () => {
    isPaused = !isPaused;
    pause.firstChild.nodeValue = isPaused ? "Resume" : "Pause";
  });
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
    if (!isPaused && !document.hidden) await refresh();
  }
}

// A file is put into the editor as base64, so that the browser cannot change its line endings.
for (const label of document.querySelectorAll("[data-upload]")) {
  const input = label.querySelector("input");
  label.hidden = false;
  input.addEventListener("change", () => {
    const reader = new FileReader();
    reader.addEventListener("load", () => {
      input.form.elements.data.value = reader.result.split(";base64,")[1] ?? "";
      input.form.elements.format.value = "base64";
    });
    if (input.files[0]) reader.readAsDataURL(input.files[0]);
  });
}

document.querySelector("form[data-automatic]")?.submit();
showAges();
setInterval(showAges, 1000);
if (isLive) keepRefreshing();
