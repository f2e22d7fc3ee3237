"use strict";

/** Creates an element. Attributes that are functions listen to events. */
function make(tag, attributes, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (typeof value === "function") {
      element.addEventListener(name, value);
    } else if (value !== false && value !== undefined) {
      element.setAttribute(name, value === true ? "" : value);
    }
  }
  element.append(...children.flat(Infinity).filter((child) => child || child === 0));
  return element;
}

/** A number with thousands separators. */
function count(number) {
  return Math.round(number).toLocaleString("en-US");
}

/** A number with its noun. */
function counted(number, noun) {
  return `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
}

/** A moment of virtual time, to the microsecond. */
function moment(ns) {
  return `${(Math.floor(ns / 1000) / 1e6).toFixed(6)} s`;
}

/** A span of time in a suitable unit. */
function span(ns) {
  if (ns < 1e6) return `${(ns / 1e3).toFixed(0)} µs`;
  if (ns < 1e9) return `${(ns / 1e6).toFixed(ns < 1e7 ? 2 : 0)} ms`;
  return `${(ns / 1e9).toFixed(3)} s`;
}

/** The start of a text. */
function shorten(text, most) {
  return text.length > most ? `${text.slice(0, most - 1)}…` : text;
}

/** The first place in a sorted list whose value is at least `value`. */
function lowerBound(list, value, length = list.length) {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list[middle] < value) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** A button that copies a text, or the result of a function. */
function copyButton(text) {
  const button = make("button", { class: "copy", title: "Copy", click: copy }, "Copy");
  function copy() {
    const done = () => {
      button.textContent = "Copied";
      setTimeout(() => (button.textContent = "Copy"), 1500);
    };
    const area = make("textarea", { class: "offscreen" }, typeof text === "function" ? text() : text);
    document.body.append(area);
    area.select();
    // Pages that were opened from a file may not use the clipboard in another way.
    document.execCommand("copy");
    area.remove();
    done();
  }
  return button;
}

/** Splits a text at the names of nodes, and marks them. */
function withNodes(text) {
  const parts = text.split(/\b([rc]\d{1,2})\b(?!:)/);
  return parts.map((part, place) => (place % 2 === 0 ? part : make("span", { class: "node" }, part)));
}

/** Shows the parts of a text between backticks as code. */
function withCode(text) {
  return text.split("`").map((part, place) => (place % 2 === 0 ? withNodes(part) : make("code", {}, part)));
}

/** Whether a fault or a program lasts at a time. */
function isDuring({ begin, end }, time) {
  return begin <= time && time < (end ?? Infinity);
}
