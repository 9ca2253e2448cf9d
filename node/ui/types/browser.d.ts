// Browser features that TypeScript's library lacks, or declares more strictly than they work.

interface JSON {
  parse(
    text: string,
    reviver: (key: string, value: any, context?: { source?: string }) => any,
  ): any;
  rawJSON?(text: string): unknown;
}

// The scripts only select HTML elements.
interface ParentNode {
  querySelector(selectors: "dialog"): HTMLDialogElement | null;
  querySelector(selectors: string): HTMLElement | null;
  querySelectorAll(selectors: string): NodeListOf<HTMLElement>;
}
