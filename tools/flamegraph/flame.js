const boxes = /** @type {SVGGElement[]} */ ([...document.querySelectorAll(".f")]);
const full = +boxes[0].dataset.w;
// show zooms the range [x, x+w) to the full width. Its callers, below it, stay visible.
/** @type {(x: number, w: number) => void} */
function show(x, w) {
  const scale = full / w;
  for (const f of boxes) {
    const fx = +f.dataset.x, fw = +f.dataset.w;
    const left = Math.max(0, (fx - x) * scale), right = Math.min(full, (fx + fw - x) * scale);
    const seen = right - left > 0.3;
    f.style.display = seen ? "" : "none";
    if (!seen) continue;
    const [, rect, text] = f.children;
    rect.setAttribute("x", String(left));
    rect.setAttribute("width", String(right - left));
    text.setAttribute("x", String(left + 3));
    const chars = Math.floor((right - left - 6) / 6.6), name = f.dataset.n;
    text.textContent = chars < 3 ? "" : name.length > chars ? name.slice(0, chars - 1) + "…" : name;
  }
}
for (const f of boxes) f.addEventListener("click", () => show(+f.dataset.x, +f.dataset.w));
document.getElementById("ground").addEventListener("click", () => show(0, full));
