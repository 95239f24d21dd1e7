// SPDX-License-Identifier: Apache-2.0
/** Conversions between bytes and text, for MAC addresses and for frames in tests and logs. */

/** Parses a MAC address such as `02:00:00:00:00:01` into six bytes. Returns undefined if the text is invalid. */
export function parseMac(text: string): Uint8Array | undefined {
  return /^[0-9a-f]{2}(?::[0-9a-f]{2}){5}$/i.test(text) ? decodeHex(text.replaceAll(':', '')) : undefined
}

/** Formats a MAC address in lowercase with colons, as `ip link` does. */
export function formatMac(mac: Uint8Array): string {
  return Array.from(mac, (byte) => byte.toString(16).padStart(2, '0')).join(':')
}

/** Decodes hexadecimal text into bytes. Whitespace is skipped, and decoding stops at the first invalid character. */
export function decodeHex(text: string): Uint8Array {
  return Uint8Array.from(Buffer.from(text.replaceAll(/\s/g, ''), 'hex'))
}

/** Encodes bytes as lowercase hexadecimal text without separators. */
export function encodeHex(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('hex')
}

/** Returns a byte view of a typed array, in host byte order. The view shares the array's memory. */
export function asByteView(array: Uint32Array | Int32Array | BigUint64Array | Float64Array): Uint8Array {
  return new Uint8Array(array.buffer, array.byteOffset, array.byteLength)
}
