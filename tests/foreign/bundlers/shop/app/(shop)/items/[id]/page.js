/** @file A dynamic route in a group: the URL of its script has escapes and parentheses. */
"use client";
import { useEffect } from "react";
import { BUGS } from "../../../../src/cart.js";

export default function Item() {
  useEffect(() => {
    globalThis.BUGS = BUGS;
  });
  return <p>An item</p>;
}
