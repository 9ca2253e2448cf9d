// The place for the files of a parameter. They are sent as soon as they are chosen, one after the other, and the browser reads them from its disk.

import { Refusal, at } from "../api.js";
import { bytes } from "../format.js";
import { html, signal, useState } from "../view.js";
import { asked } from "./router.js";
import { plainly } from "./text.js";

const LARGEST = 5 * 2 ** 30;
const MAX_NAME_BYTES = 255;

let queue = Promise.resolve();
let unfinished = 0;
addEventListener("beforeunload", (event) => {
  if (unfinished > 0) event.preventDefault();
});

/** A file on its way. asset is set once it has arrived, problem if it cannot, and done resolves in both cases. retryable: the problem may pass. */
class Upload {
  sent = signal(0);
  asset = signal("");
  problem = signal("");

  constructor(file, endings, workspace) {
    Object.assign(this, { file, workspace });
    if (endings.length > 0 && !endings.some((ending) => file.name.toLowerCase().endsWith(ending))) {
      this.problem.value = `This kind of file does not fit. Choose one that ends with ${endings.join(" or ")}.`;
    } else if (file.size > LARGEST) {
      this.problem.value = `This file is too large. The most is ${bytes(LARGEST)}.`;
    } else if (new TextEncoder().encode(file.name.normalize()).length > MAX_NAME_BYTES) {
      this.problem.value =
        "The name of this file is too long. Give it a shorter name, and choose it again.";
    } else {
      this.begin();
    }
  }

  begin() {
    this.problem.value = "";
    this.sent.value = 0;
    unfinished++;
    this.done = queue = queue
      .then(() => this.removed || this.send())
      .finally(() => {
        unfinished--;
      });
  }

  send() {
    const request = (this.request = new XMLHttpRequest()); // fetch tells no progress
    request.open(
      "PUT",
      at(
        asked("/api/upload_file", {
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
            "It could not be sent. The connection may be lost, or this is a folder, or the file has changed since you chose it.";
        } else {
          this.problem.value =
            status === 413
              ? "This file is too large to be sent here."
              : plainly(new Refusal(status, response ?? {}));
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
  const moving = !asset && !problem;
  return html`
    <li>
      <span>
        ${name}${" "}
        <small>
          ${
            asset
              ? `${bytes(size)}, sent`
              : !moving
                ? bytes(size)
                : sent >= size
                  ? "Being stored…"
                  : `${bytes(sent)} of ${bytes(size)}`
          }
        </small>
      </span>
      ${
        problem &&
        upload.done &&
        html`<button type="button" class="link" onClick=${() => upload.begin()}>Try again</button>`
      }
      <button type="button" class="link" aria-label=${`Remove ${name}`} onClick=${remove}>
        Remove
      </button>
      ${
        moving &&
        html`<progress aria-label=${`Sending ${name}`} max=${size || 1} value=${sent}></progress>`
      }
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
    </li>
  `;
}

/** chosen is a signal with the uploads; say shows a problem at the field. */
export function Uploads({ id, field: { many, endings }, workspace, chosen, describedby, say }) {
  const [over, setOver] = useState(false);
  const add = (files) => {
    if (files.length === 0) return;
    say(files.length > 1 && !many ? "Only one file fits here." : "");
    if (files.length > 1 && !many) return;
    if (!many) chosen.value[0]?.remove();
    chosen.value = [
      ...(many ? chosen.value : []),
      ...files.map((file) => new Upload(file, endings, workspace)),
    ];
  };
  const remove = (upload) => {
    upload.remove();
    chosen.value = chosen.value.filter((other) => other !== upload);
    document.getElementById(id).focus();
  };
  const drop = (event) => {
    event.preventDefault();
    setOver(false);
    add([...event.dataTransfer.files]);
  };
  return html`
    <div
      class=${over ? "drop over" : "drop"}
      onDragOver=${() => setOver(true)}
      onDragLeave=${() => setOver(false)}
      onDrop=${drop}
    >
      <b>Choose ${many ? "files" : "a file"}</b> or drag ${many ? "them" : "it"} here
      <input
        id=${id}
        type="file"
        multiple=${many}
        accept=${endings.join() || null}
        aria-describedby=${describedby}
        onChange=${({ target }) => {
          add([...target.files]);
          target.value = "";
        }}
      />
    </div>
    ${
      chosen.value.length > 0 &&
      html`
        <ul class="rows">
          ${chosen.value.map(
            (upload) => html`
              <${Row} key=${upload} upload=${upload} remove=${() => remove(upload)} />
            `,
          )}
        </ul>
      `
    }
  `;
}
