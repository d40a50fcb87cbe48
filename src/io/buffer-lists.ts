// Lists of buffers that stand for their bytes joined.

export function takeBytes(buffers: readonly Uint8Array[], count: number): readonly Uint8Array[] {
  const taken: Uint8Array[] = []
  let left = count
  for (const buffer of buffers) {
    if (left <= 0) break
    taken.push(buffer.subarray(0, left))
    left -= buffer.length
  }
  return taken
}

export function dropBytes(buffers: readonly Uint8Array[], count: number): readonly Uint8Array[] {
  const left: Uint8Array[] = []
  let drop = count
  for (const buffer of buffers) {
    if (drop >= buffer.length) drop -= buffer.length
    else {
      left.push(drop === 0 ? buffer : buffer.subarray(drop))
      drop = 0
    }
  }
  return left
}

/** Copies as many bytes as fit after `from`, and returns where they end. */
export function copyBytes(buffers: readonly Uint8Array[], into: Uint8Array, from: number): number {
  let at = from
  for (const buffer of buffers) {
    const part = buffer.length <= into.length - at ? buffer : buffer.subarray(0, into.length - at)
    into.set(part, at)
    at += part.length
    if (at === into.length) break
  }
  return at
}
