// SPDX-License-Identifier: Apache-2.0

/** Reads a binary stream to its end. Returns null if it exceeds `limitBytes`. Stream errors propagate. */
export async function readStreamBytes(stream: AsyncIterable<unknown>, limitBytes: number): Promise<Buffer | null> {
  const chunks: Buffer[] = []
  let bytes = 0

  for await (const chunk of stream) {
    if (!Buffer.isBuffer(chunk)) throw new TypeError('expected a stream without an encoding, which yields Buffers')
    bytes += chunk.length
    if (bytes > limitBytes) return null // Leaving the loop closes the connection.
    chunks.push(chunk)
  }
  return Buffer.concat(chunks, bytes)
}

/** Reads a binary stream to its end as UTF-8 text. Returns null if it exceeds `limitBytes`. Stream errors propagate. */
export async function readStreamText(stream: AsyncIterable<unknown>, limitBytes: number): Promise<string | null> {
  const bytes = await readStreamBytes(stream, limitBytes)
  return bytes && bytes.toString()
}
