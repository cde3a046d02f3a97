// Progressive enhancement: tables and forms work without this file. The server formats all data, and scripts only move
// its markup into the page. Other scripts use the global `page`, and listen for "page:updated" on the document.
const page = (() => {
  "use strict";
  const refreshMs = 5000;

  // load requests a URL of the console and parses the response. A parsed document runs no script.
  /** @type {(url: string, options?: RequestInit) => Promise<Document>} */
  async function load(url, options) {
    const response = await fetch(url, { signal: AbortSignal.timeout(25000), ...options });
    const doc = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!response.ok) throw new Error(doc.querySelector("#error p")?.textContent ?? doc.body.textContent);
    return doc;
  }

  // morph makes node equal to wanted with the fewest changes, which preserves focus, selection, scroll positions,
  // open rows and typed text.
  /** @type {(node: ChildNode, wanted: ChildNode) => void} */
  function morph(node, wanted) {
    if (node.nodeName !== wanted.nodeName) return node.replaceWith(wanted);
    if (!(node instanceof Element && wanted instanceof Element)) {
      if (node.nodeValue !== wanted.nodeValue) node.nodeValue = wanted.nodeValue;
      return;
    }
    if (node.id !== wanted.id) return node.replaceWith(wanted);
    for (const name of new Set([...node.getAttributeNames(), ...wanted.getAttributeNames()])) {
      const value = wanted.getAttribute(name);
      if (name === "open" || value === node.getAttribute(name)) continue;
      if (value === null) node.removeAttribute(name);
      else node.setAttribute(name, value);
    }
    if (node.hasAttribute("data-chart")) return; // charts.js owns its children
    const have = [...node.childNodes], want = [...wanted.childNodes];
    want.forEach((child, i) => (i < have.length ? morph(have[i], child) : node.append(child)));
    have.slice(want.length).forEach((child) => child.remove());
  }

  // updated announces new content.
  function updated() {
    for (const button of document.querySelectorAll("[data-copy][hidden]")) button.hidden = !navigator.clipboard;
    document.dispatchEvent(new Event("page:updated"));
  }

  // A page must never look current when it is not.
  let loadedAt = new Date(), latest = 0;
  async function refresh() {
    const stale = document.getElementById("stale"), mine = ++latest;
    try {
      const doc = await load(location.href);
      if (mine !== latest) return;
      for (const node of document.querySelectorAll("[data-live], #warnings, #topic-facts")) {
        const wanted = doc.getElementById(node.id);
        if (wanted) morph(node, wanted);
      }
      loadedAt = new Date();
      stale.hidden = true;
      updated();
    } catch (error) {
      if (mine !== latest) return;
      const why = error.name === "Error" ? error.message : "This broker does not respond; any other one serves the console too.";
      stale.textContent = `Not updated since ${loadedAt.toISOString().slice(11, 19)} UTC. ${why}`;
      stale.hidden = false;
    }
  }

  async function refreshForever() {
    if (!document.hidden) await refresh();
    setTimeout(refreshForever, refreshMs);
  }

  // debounced returns a function that calls f once its calls have paused.
  /** @type {(f: (form: HTMLFormElement) => unknown) => (form: HTMLFormElement) => void} */
  function debounced(f) {
    /** @type {number} */
    let timer;
    return (...args) => {
      clearTimeout(timer);
      timer = setTimeout(f, 150, ...args);
    };
  }

  // fields lists the names and values of a form. No form of the console uploads a file.
  /** @type {(form: HTMLFormElement) => [string, string][]} */
  const fields = (form) => /** @type {[string, string][]} */ ([...new FormData(form)]);

  const filter = debounced((form) => {
    const query = new URLSearchParams(fields(form).filter(([, value]) => value));
    history.replaceState(null, "", location.pathname + (query.size ? "?" + query : ""));
    refresh();
  });

  const showCommand = debounced(async (form) => {
    const body = new URLSearchParams(fields(form)), mine = ++latest;
    body.delete("password");
    body.set("do", "command");
    // after a failure, submitting the form reports the reason
    const doc = await load(form.getAttribute("action"), { method: "POST", body }).catch(/** @returns {null} */ () => null);
    if (!doc || mine !== latest) return;
    document.getElementById("command").replaceChildren(...doc.body.childNodes);
    updated();
  });

  document.addEventListener("input", ({ target }) => {
    const { form, name } = /** @type {HTMLInputElement} */ (target);
    if (form?.hasAttribute("data-filter")) filter(form);
    if (form?.hasAttribute("data-command") && name !== "confirm") {
      document.getElementById("preview")?.remove(); // it no longer matches the fields
      showCommand(form);
    }
  });

  // A form disables its buttons once the browser has read their values, until the broker must have responded. The
  // broker also ignores a second submission.
  document.addEventListener("submit", (event) => {
    const form = /** @type {HTMLFormElement} */ (event.target);
    if (!form.hasAttribute("data-command")) return;
    /** @type {(disabled: boolean) => void} */
    const disable = (disabled) => form.querySelectorAll("button").forEach((button) => button.toggleAttribute("disabled", disabled));
    setTimeout(disable, 0, true);
    setTimeout(disable, 12000, false);
    addEventListener("pageshow", () => disable(false), { once: true });
  });

  // Enter in the confirmation applies the preview. Otherwise it would press the form's first button, Preview.
  document.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || /** @type {Element} */ (event.target).id !== "f-confirm") return;
    event.preventDefault();
    document.getElementById("apply").click();
  });

  // A button with data-copy copies that attribute, or else the text of the element before it.
  document.addEventListener("click", async ({ target }) => {
    const button = /** @type {Element} */ (target).closest("[data-copy]");
    if (!button || button.textContent === "Copied") return;
    const label = button.textContent;
    await navigator.clipboard.writeText(button.dataset.copy || button.previousElementSibling.textContent);
    button.textContent = "Copied";
    setTimeout(() => (button.textContent = label), 1500);
  });

  document.addEventListener("keydown", (event) => {
    const search = document.querySelector("input[type=search]"), target = /** @type {Element} */ (event.target);
    if (event.key !== "/" || !search || target.closest("input, textarea, select")) return;
    event.preventDefault();
    search.focus();
  });

  document.addEventListener("DOMContentLoaded", () => {
    updated();
    if (!document.querySelector("[data-live]")) return;
    setTimeout(refreshForever, refreshMs);
    document.addEventListener("visibilitychange", () => document.hidden || refresh());
  });

  return { load, morph, updated, refresh };
})();
