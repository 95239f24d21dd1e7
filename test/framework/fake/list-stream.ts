// SPDX-License-Identifier: Apache-2.0
/** Builds the API server's response to a list request, for fakes of `KubeApi.stream`. */

/**
 * Yields a JSON list response with one chunk per item. `continueToken` is the token for the next page, or '' on the
 * last page.
 */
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
