// SPDX-License-Identifier: Apache-2.0

/** Returns the whole text of a stream without an encoding; null if it exceeds the limit. Throws what the stream throws. */
export async function readText(stream: AsyncIterable<unknown>, limitBytes: number): Promise<string | null> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of stream) {
    if (!Buffer.isBuffer(chunk)) throw new TypeError('a stream without encoding gives buffers')
    bytes += chunk.length
    if (bytes > limitBytes) return null // leaving the loop closes the connection
    chunks.push(chunk)
  }
  return Buffer.concat(chunks, bytes).toString()
}
