// The Records page: chains the steps of a search, follows new records, and opens a record below its row. The server
// keeps no state, so closing the tab ends the work.
document.addEventListener("DOMContentLoaded", () => {
  "use strict";
  /** @type {(id: string) => HTMLElement} */
  const $ = (id) => document.getElementById(id);
  const form = /** @type {HTMLFormElement} */ ($("search")), results = $("results");
  form?.addEventListener("change", ({ target }) =>
    /** @type {Element} */ (target).matches("select, [type=checkbox]") && form.requestSubmit());
  form?.addEventListener("formdata", ({ formData }) => [...formData].forEach(([name, value]) => value || formData.delete(name)));
  if (!form || !results) return;

  const followMs = 1000, maxFollowedRows = 500;
  /** @type {(ms: number) => Promise<void>} */
  const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  /** @type {(url: string) => Promise<Document>} */
  const step = (url) => page.load(url + (url.includes("?") ? "&" : "?") + "step=1");
  let run = 0; // a loop ends when this changes
  let followURL = results.dataset.follow;

  /** @type {(doc: Document, ...ids: string[]) => void} */
  function show(doc, ...ids) {
    for (const id of ids) page.morph($(id), doc.getElementById(id));
    page.updated();
  }

  /** @type {(error: Error) => HTMLElement} */
  function notice(error) {
    const p = Object.assign(document.createElement("p"), { className: "notice bad", role: "alert" });
    p.textContent = error.name === "Error" ? error.message : "This broker does not respond; any other one serves the console too.";
    return p;
  }

  // begin stops what is running, and sets the controls for "search", "follow" or nothing.
  /** @type {(mode?: "search" | "follow") => number} */
  function begin(mode) {
    $("stop").hidden = mode !== "search";
    $("follow")?.setAttribute("aria-pressed", String(mode === "follow"));
    results.classList.toggle("searching", mode === "search");
    const url = new URL(location.href);
    if (mode === "follow") url.searchParams.set("follow", "on");
    else url.searchParams.delete("follow");
    history.replaceState(null, "", url);
    return ++run;
  }

  /** @type {(wait: number) => Promise<void>} */
  async function search(wait) {
    const mine = begin("search");
    try {
      for (let more = true; more; ) {
        if (wait) await pause(wait);
        if (mine !== run) return;
        const doc = await step(/** @type {HTMLAnchorElement} */ ($("more")).href);
        const { dataset } = doc.getElementById("results");
        if (mine !== run) return;
        $("rows").append(...doc.getElementById("rows").children);
        show(doc, "progress", "failures", "tail");
        [more, wait] = ["automatic" in dataset, Number(dataset.wait)];
      }
    } catch (error) {
      if (mine === run) $("failures").replaceChildren(notice(error));
    }
    if (mine === run) begin();
  }

  async function follow() {
    for (const mine = begin("follow"); mine === run; ) {
      let wait = followMs;
      try {
        const doc = document.hidden ? null : await step(followURL);
        if (mine !== run) return;
        if (doc) {
          const { dataset } = doc.getElementById("results"), rows = [...doc.getElementById("rows").children];
          [followURL, wait] = [dataset.follow, Math.max(wait, Number(dataset.wait))];
          rows.forEach((row) => row.classList.add("fresh"));
          $("rows").prepend(...rows);
          const excess = [...$("rows").children].slice(maxFollowedRows);
          excess.forEach((row) => row.remove());
          if (excess.length || (rows.length && $("tail").querySelector(".empty"))) $("tail").replaceChildren(); // it is out of date
          show(doc, "progress", "failures");
        }
      } catch (error) {
        if (mine === run) $("failures").replaceChildren(notice(error));
      }
      await pause(wait);
    }
  }

  /** @type {(row: HTMLTableRowElement) => Promise<void>} */
  async function toggle(row) {
    const link = /** @type {HTMLAnchorElement} */ (row.querySelector(".offset a"));
    const open = link.getAttribute("aria-expanded") === "true";
    link.setAttribute("aria-expanded", String(!open));
    if (open) return row.nextElementSibling?.remove();
    const detail = Object.assign(document.createElement("tr"), { className: "detail" });
    const cell = Object.assign(detail.insertCell(), { colSpan: row.cells.length });
    row.after(detail);
    const content = await step(link.href).then((doc) => doc.getElementById("record"), notice);
    content.removeAttribute("id");
    cell.append(content);
  }

  results.addEventListener("click", (event) => {
    const target = /** @type {Element} */ (event.target);
    const row = /** @type {HTMLTableRowElement} */ (target.closest("#rows > tr:not(.detail)"));
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    if (target.id === "stop") begin();
    else if (target.id === "follow" && target.getAttribute("aria-pressed") === "true") {
      begin();
      $("progress").querySelector("p").textContent = "Following is paused.";
    } else if (target.id === "follow") follow();
    else if (target.id === "more") search(0);
    else if (row && (target.closest("a") || getSelection().isCollapsed)) toggle(row);
    else return;
    event.preventDefault();
  });

  if (followURL) $("follow").hidden = false;
  if (followURL && new URLSearchParams(location.search).has("follow")) follow();
  else if ("automatic" in results.dataset) search(Number(results.dataset.wait));
});
