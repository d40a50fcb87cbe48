// Coalesces small buffers for a vectored write.
//
//   in    [41 B][19 B][60 KiB][19 B][230 B][1 MiB]
//   out   [ 60 B    ][60 KiB][ 249 B     ][1 MiB]
//
// Each buffer costs a native handle and an iovec. More than 1,024 need another system call, which
// on a durable file means another sync. Copying small adjacent buffers is cheaper. The size
// threshold grows with the total, so the result always fits one system call.

/** Adjacent buffers below this size are copied into one. */
const JOIN_BELOW_BYTES = 4096
/** Keeps the large buffers plus the merged runs between them within IOV_MAX (1,024). */
const LARGE_BUFFERS_MAX = 500

/** The same bytes in at most 1,001 buffers. May return `buffers` itself; never changes it. */
export function gather(buffers: readonly Uint8Array[]): readonly Uint8Array[] {
  if (buffers.length <= 1) return buffers
  let total = 0
  for (const buffer of buffers) total += buffer.length
  const joinBelow = Math.max(JOIN_BELOW_BYTES, Math.ceil(total / LARGE_BUFFERS_MAX))
  const joined: Uint8Array[] = []
  let from = 0
  while (from < buffers.length) {
    const first = buffers[from] as Uint8Array
    let to = from + 1
    let length = first.length
    if (length < joinBelow) {
      for (; to < buffers.length; to++) {
        const next = (buffers[to] as Uint8Array).length
        if (next >= joinBelow) break
        length += next
      }
    }
    if (to === from + 1) joined.push(first)
    else joined.push(copyRun(buffers, from, to, length))
    from = to
  }
  return joined
}

function copyRun(
  buffers: readonly Uint8Array[],
  from: number,
  to: number,
  length: number,
): Uint8Array {
  const run = Buffer.allocUnsafe(length)
  let at = 0
  for (let i = from; i < to; i++) {
    const buffer = buffers[i] as Uint8Array
    run.set(buffer, at)
    at += buffer.length
  }
  return run
}
