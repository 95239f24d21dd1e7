// SPDX-License-Identifier: Apache-2.0
/** The answer of an API server to a list request, for fakes of `KubeApi.stream`. */

/** Yields a list with one chunk for each item. `continueToken` is that of the next page; '' if there is none. */
export async function* streamList(items: Iterable<unknown>, continueToken = ''): AsyncGenerator<Buffer> {
  const metadata = await Promise.resolve({ resourceVersion: '1', continue: continueToken })
  yield Buffer.from(`{"metadata":${JSON.stringify(metadata)},"items":[`)
  let separator = ''
  for (const item of items) {
    yield Buffer.from(separator + JSON.stringify(item))
    separator = ','
  }
  yield Buffer.from(']}')
}
