// SPDX-License-Identifier: Apache-2.0

/**
 * Lets each part register its shutdown beside its start. `dispose` closes the parts in reverse order, so each is closed
 * before those that it was built from.
 */
export class ShutdownStack extends DisposableStack {
  /** Registers the `close` method of a part, and returns the part. */
  add<Part extends Readonly<{ close(): void }>>(part: Part): Part {
    return this.adopt(part, () => part.close())
  }
}
