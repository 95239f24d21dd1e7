// SPDX-License-Identifier: Apache-2.0
/**
 * Interprets the classic BPF instructions that the project's packet filters use (Linux
 * Documentation/networking/filter.rst).
 */
import assert from 'node:assert/strict'
import {
  BPF_AND,
  BPF_JUMP,
  BPF_JUMP_EQUAL,
  BPF_JUMP_GREATER_OR_EQUAL,
  BPF_LOAD_BYTE,
  BPF_LOAD_HALF,
  BPF_LOAD_WORD,
  BPF_RETURN,
  BPF_TAX,
  BPF_XOR_X,
  type BpfInstruction,
} from '../../../src/os/bpf-filter.ts'

/** Runs a BPF program on a frame and returns whether the frame is accepted. */
export function runBpfFilter(program: readonly BpfInstruction[], frame: Uint8Array): boolean {
  const view = new DataView(frame.buffer, frame.byteOffset, frame.byteLength)
  let accumulator = 0
  let index = 0

  for (let at = 0; ; at++) {
    const instruction = program[at]
    assert.ok(instruction, `the program runs past its end at ${at}`)
    const { code, jt, jf, k } = instruction
    assert.ok(fitsInByte(jt) && fitsInByte(jf), `jump too far at ${at}`)

    switch (code) {
      case BPF_LOAD_BYTE:
      case BPF_LOAD_HALF:
      case BPF_LOAD_WORD: {
        const loaded = load(view, code, k)
        if (loaded === undefined) return false
        accumulator = loaded
        break
      }
      case BPF_AND:
        accumulator = (accumulator & k) >>> 0
        break
      case BPF_TAX:
        index = accumulator
        break
      case BPF_XOR_X:
        accumulator = (accumulator ^ index) >>> 0
        break
      case BPF_JUMP:
        at += k
        break
      case BPF_JUMP_EQUAL:
        at += accumulator === k ? jt : jf
        break
      case BPF_JUMP_GREATER_OR_EQUAL:
        at += accumulator >= k ? jt : jf
        break
      case BPF_RETURN:
        return k > 0
      default:
        assert.fail(`unknown instruction ${code}`)
    }
  }
}

function fitsInByte(value: number): boolean {
  return value >= 0 && value <= 255
}

/** Loads a byte, half-word or word from the frame. Returns undefined past its end. */
function load(view: DataView, code: number, at: number): number | undefined {
  const remainingBytes = view.byteLength - at
  if (code === BPF_LOAD_BYTE) return remainingBytes >= 1 ? view.getUint8(at) : undefined
  if (code === BPF_LOAD_HALF) return remainingBytes >= 2 ? view.getUint16(at) : undefined
  return remainingBytes >= 4 ? view.getUint32(at) : undefined
}
