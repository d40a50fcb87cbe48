/** Undefined while the process has no free file descriptor: on Linux, Node opens a file to read it. */
export function residentBytes(): number | undefined {
  try {
    return process.memoryUsage.rss()
  } catch {
    return undefined
  }
}
