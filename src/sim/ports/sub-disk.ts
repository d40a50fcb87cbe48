// A directory of a simulated disk as a disk of its own, so that one crash or fault plan covers both.

import type { Disk } from '../../ports/disk.ts'

export function subDisk(disk: Disk, dir: string): Disk {
  const at = (path: string): string => (path === '.' ? dir : `${dir}/${path}`)
  return {
    open: (path, options) => disk.open(at(path), options),
    makeDir: (path) => disk.makeDir(at(path)),
    list: (path) => disk.list(at(path)),
    rename: (from, to) => disk.rename(at(from), at(to)),
    remove: (path) => disk.remove(at(path)),
    syncDir: (path) => disk.syncDir(at(path)),
    space: () => disk.space(),
    lock: (path) => disk.lock(at(path)),
  }
}
