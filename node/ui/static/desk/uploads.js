// The drop zone for a file parameter. Files are uploaded one at a time as soon as they are
// selected, and the browser streams them from disk.

import { APIError, nodeURL } from "../api.js";
import { bytes } from "../format.js";
import { html, signal, useState } from "../view.js";
import { apiPath } from "./router.js";
import { friendlyError } from "./text.js";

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

  constructor(file, extensions, workspace) {
    this.file = file;
    this.workspace = workspace;
    if (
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
    request.open(
      "PUT",
      nodeURL(
        apiPath("/api/upload_file", {
          workspaceId: this.workspace,
          name: this.file.name.normalize(),
        }),
      ),
    );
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
              : friendlyError(new APIError(status, response ?? {}));
        }
        resolve();
      };
      request.send(this.file);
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
              ? `${bytes(size)}, sent`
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

/** selection is a signal that holds the uploads. setError shows an error next to the field. */
export function Uploads({
  id,
  field: { multiple, extensions },
  workspace,
  selection,
  describedBy,
  setError,
}) {
  const [dragging, setDragging] = useState(false);
  const add = (files) => {
    if (files.length === 0) return;
    setError(files.length > 1 && !multiple ? "Only one file is allowed here." : "");
    if (files.length > 1 && !multiple) return;
    if (!multiple) selection.value[0]?.remove();
    selection.value = [
      ...(multiple ? selection.value : []),
      ...files.map((file) => new Upload(file, extensions, workspace)),
    ];
  };
  const remove = (upload) => {
    upload.remove();
    selection.value = selection.value.filter((other) => other !== upload);
    document.getElementById(id).focus();
  };
  const onDrop = (event) => {
    event.preventDefault();
    setDragging(false);
    add([...event.dataTransfer.files]);
  };
  return html`
    <div
      class=${dragging ? "drop over" : "drop"}
      onDragOver=${() => setDragging(true)}
      onDragLeave=${() => setDragging(false)}
      onDrop=${onDrop}
    >
      <b>Choose ${multiple ? "files" : "a file"}</b> or drag ${multiple ? "them" : "it"} here
      <input
        id=${id}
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
        <ul class="rows">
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
