// SPDX-License-Identifier: Apache-2.0

/** Counts the property reads of some objects, as a measure of work that does not depend on the machine's speed. */
export class ReadCounter {
  count = 0

  /** Returns a proxy of the object whose reads are counted. */
  wrap<T extends object>(object: T): T {
    return new Proxy(object, {
      get: (target, key) => {
        this.count++
        return Reflect.get(target, key)
      },
      getOwnPropertyDescriptor: (target, key) => {
        this.count++
        return Reflect.getOwnPropertyDescriptor(target, key)
      },
    })
  }
}
