// AlterAccess     change (model/access/codec.ts), i64 time
// BootstrapAdmin  credentials, text decoy seed, bool reset
// In a snapshot   i64 version, text decoy seed, u32 users, then each:
//                   text name, i64 generation, credentials, grants, quota, tokens

import { type ByteReader, type ByteWriter, readList, writeList } from '../../../base/cursor.ts'
import {
  readChange,
  readCredential,
  readGrant,
  readQuota,
  readToken,
  writeChange,
  writeCredential,
  writeGrant,
  writeQuota,
  writeToken,
} from '../../../model/access/codec.ts'
import { putUser } from '../access.ts'
import type { AlterAccess, BootstrapAdmin } from '../commands.ts'
import type { AccessState } from '../types.ts'

export function writeAlterAccess(w: ByteWriter, command: AlterAccess): void {
  writeChange(w, command.change)
  w.i64(command.timeMs)
}
export function readAlterAccess(r: ByteReader): AlterAccess {
  return { kind: 'AlterAccess', change: readChange(r), timeMs: r.u53() }
}

export function writeBootstrapAdmin(w: ByteWriter, command: BootstrapAdmin): void {
  writeList(w, command.credentials, writeCredential)
  w.text(command.decoySeed).bool(command.reset)
}
export function readBootstrapAdmin(r: ByteReader): BootstrapAdmin {
  const credentials = readList(r, 1, readCredential)
  return { kind: 'BootstrapAdmin', credentials, decoySeed: r.text(), reset: r.bool() }
}

export function writeAccess(w: ByteWriter, state: AccessState): void {
  w.i64(state.version).text(state.decoySeed).u32(state.users.size)
  for (const user of state.users.values()) {
    w.text(user.name).i64(user.generation)
    writeList(w, user.credentials, writeCredential)
    writeList(w, user.grants, writeGrant)
    writeQuota(w, user.quota)
    writeList(w, user.tokens, writeToken)
  }
}
export function readAccess(r: ByteReader, state: AccessState): void {
  state.version = r.u53()
  state.decoySeed = r.text()
  for (let left = r.count(1); left > 0; left--) {
    putUser(state, {
      name: r.text(),
      generation: r.u53(),
      credentials: readList(r, 1, readCredential),
      grants: readList(r, 1, readGrant),
      quota: readQuota(r),
      tokens: readList(r, 1, readToken),
    })
  }
}
