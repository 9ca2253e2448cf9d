// The drop zone for a file parameter. Files are uploaded one at a time as soon as they are
// selected, and the browser streams them from disk.

import { APIError, errorMessage, nodeURL } from "../api.js";
import { bytes } from "../format.js";
import { RecordedFile } from "../plain-json.js";
import { html, signal, useLayoutEffect, useRef, useSignal, useState } from "../view.js";

/** @typedef {import("./fields.js").FormOptions} FormOptions */

const MAX_FILE_BYTES = 5 * 2 ** 30;
const MAX_NAME_BYTES = 255;

let queue = Promise.resolve();
let pendingUploads = 0;
addEventListener("beforeunload", (event) => {
  if (pendingUploads > 0) event.preventDefault();
});

/**
 * A file upload. asset is set on success and problem on failure; done resolves in both cases.
 * retryable means that the failure may be temporary.
 */
class Upload {
  sent = signal(0);
  asset = signal("");
  problem = signal("");

  /**
   * @param {File | RecordedFile} file
   * @param {string[]} extensions
   * @param {FormOptions} options
   */
  constructor(file, extensions, options) {
    this.file = file;
    this.options = options;
    if (file instanceof RecordedFile) {
      this.asset.value = file.asset;
    } else if (
      extensions.length > 0 &&
      !extensions.some((extension) => file.name.toLowerCase().endsWith(extension))
    ) {
      this.problem.value = `This file type is not accepted. Choose a file ending in ${extensions.join(" or ")}.`;
    } else if (file.size > MAX_FILE_BYTES) {
      this.problem.value = `This file is too large. The maximum is ${bytes(MAX_FILE_BYTES)}.`;
    } else if (new TextEncoder().encode(file.name.normalize()).length > MAX_NAME_BYTES) {
      this.problem.value = "The file name is too long. Rename the file and choose it again.";
    } else {
      this.enqueue();
    }
  }

  enqueue() {
    this.problem.value = "";
    this.sent.value = 0;
    pendingUploads++;
    this.done = queue = queue
      .then(() => this.removed || this.send())
      .finally(() => {
        pendingUploads--;
      });
  }

  send() {
    // Fetch does not report upload progress.
    const request = (this.request = new XMLHttpRequest());
    const { workspace = "", apiPath = String, errorText = errorMessage } = this.options;
    const query = new URLSearchParams({ workspaceId: workspace, name: this.file.name.normalize() });
    request.open("PUT", nodeURL(apiPath(`/api/upload_file?${query}`)));
    request.responseType = "json";
    request.upload.onprogress = (event) => {
      this.sent.value = event.loaded;
    };
    return new Promise((resolve) => {
      request.onloadend = () => {
        const { status, response } = request;
        this.retryable = status === 0 || status === 408 || status === 429 || status >= 500;
        if (status === 200 && response?.asset) {
          this.asset.value = response.asset;
        } else if (status === 0) {
          this.problem.value =
            "The upload failed. The connection may have been lost, this may be a folder, " +
            "or the file may have changed since you chose it.";
        } else {
          this.problem.value =
            status === 413
              ? "This file is too large to upload here."
              : errorText(new APIError(status, response ?? {}));
        }
        resolve(undefined);
      };
      request.send(/** @type {File} */ (this.file));
    });
  }

  remove() {
    this.removed = true;
    this.request?.abort();
  }
}

function Row({ upload, remove }) {
  const {
    file: { name, size },
    sent: { value: sent },
    asset: { value: asset },
    problem: { value: problem },
  } = upload;
  const uploading = !asset && !problem;
  return html`
    <li>
      <span>
        ${name}${" "}
        <small>
          ${
            asset
              ? `${bytes(size)}, ${upload.done ? "sent" : "from the earlier run"}`
              : !uploading
                ? bytes(size)
                : sent >= size
                  ? "Saving…"
                  : `${bytes(sent)} of ${bytes(size)}`
          }
        </small>
      </span>
      ${
        problem &&
        upload.done &&
        html`
          <button type="button" class="link" onClick=${() => upload.enqueue()}>Try again</button>
        `
      }
      <button type="button" class="link" aria-label=${`Remove ${name}`} onClick=${remove}>
        Remove
      </button>
      ${
        uploading &&
        html`<progress aria-label=${`Sending ${name}`} max=${size || 1} value=${sent}></progress>`
      }
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
    </li>
  `;
}

/** @type {WeakMap<Element, { value: Upload[] }>} the uploads of each file input */
const selections = new WeakMap();

/** @param {Element} input */
const uploadsOf = (input) => selections.get(input)?.value ?? [];

/** @param {Element} input */
export const hasFiles = (input) => uploadsOf(input).length > 0;

/**
 * Returns the arguments for an input's files. Throws a user-facing error if one is not uploaded.
 * @param {Element} input
 */
export function readFiles(input) {
  const failed = uploadsOf(input).filter((upload) => !upload.asset.value);
  if (failed.some((upload) => !upload.retryable)) {
    throw new Error("Remove the file that has a problem, or choose another one.");
  }
  if (failed.length > 0) throw new Error("A file was not uploaded. Try again.");
  return uploadsOf(input).map((upload) => ({ asset: upload.asset.value }));
}

/**
 * Retries the uploads of a form that may have failed temporarily, and waits for all its uploads.
 * @param {Element} form
 */
export async function finishUploads(form) {
  const uploads = [...form.querySelectorAll("input[type=file]")].flatMap(uploadsOf);
  for (const upload of uploads) if (upload.problem.value && upload.retryable) upload.enqueue();
  await Promise.all(uploads.map((upload) => upload.done));
}

/**
 * setError shows an error next to the field.
 * @param {Props<{ entry: import("./schema.js").FormEntry, options: FormOptions }>} props
 */
export function Uploads({ entry: { id, field, value }, options, describedBy, setError }) {
  const { multiple, extensions = [] } = field;
  const [dragging, setDragging] = useState(false);
  const input = useRef(null);
  const recorded = [value].flat().filter((file) => file instanceof RecordedFile);
  const selection = useSignal(recorded.map((file) => new Upload(file, extensions, options)));
  useLayoutEffect(() => {
    selections.set(input.current, selection);
  }, []);
  /** @param {Upload[]} uploads */
  const select = (uploads) => {
    selection.value = uploads;
    input.current.dataset.edited = "true";
  };
  const add = (files) => {
    if (files.length === 0) return;
    setError(files.length > 1 && !multiple ? "Only one file is allowed here." : "");
    if (files.length > 1 && !multiple) return;
    if (!multiple) selection.value[0]?.remove();
    const added = files.map((file) => new Upload(file, extensions, options));
    select(multiple ? [...selection.value, ...added] : added);
  };
  const remove = (upload) => {
    upload.remove();
    select(selection.value.filter((other) => other !== upload));
    input.current.focus();
  };
  const onDragOver = (event) => {
    event.preventDefault();
    setDragging(true);
  };
  const onDrop = (event) => {
    event.preventDefault();
    setDragging(false);
    add([...event.dataTransfer.files]);
  };
  return html`
    <div
      class=${dragging ? "drop over" : "drop"}
      onDragOver=${onDragOver}
      onDragLeave=${() => setDragging(false)}
      onDrop=${onDrop}
    >
      <b>Choose ${multiple ? "files" : "a file"}</b> or drag ${multiple ? "them" : "it"} here
      <input
        id=${id}
        ref=${input}
        type="file"
        multiple=${multiple}
        accept=${extensions.join() || null}
        aria-describedby=${describedBy}
        onChange=${({ target }) => {
          add([...target.files]);
          target.value = "";
        }}
      />
    </div>
    ${
      selection.value.length > 0 &&
      html`
        <ul class="uploads">
          ${selection.value.map(
            (upload) => html`
              <${Row} key=${upload} upload=${upload} remove=${() => remove(upload)} />
            `,
          )}
        </ul>
      `
    }
  `;
}
