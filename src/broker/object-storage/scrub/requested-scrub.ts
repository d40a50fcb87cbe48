// The object store's part in a requested scrub. A range's leader reads its uploads back.

import { EastGuardError } from '../../../base/errors.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { NodeId } from '../../../model/ids.ts'
import { OBJECT_PROBLEM } from '../../../model/segment/scrub.ts'
import type { UploadToScrub } from '../../repair/scrub-pass.ts'
import { asBrokerError } from '../store/store-connection.ts'
import type { DamagedUploads } from '../tiering/damaged-uploads.ts'
import type { UploadChecker } from '../tiering/upload-checker.ts'
import { rangesLedBy, recordedUploads } from '../tiering/uploads.ts'

interface Dependencies {
  readonly nodeId: NodeId
  readonly checker: UploadChecker
  readonly damaged: DamagedUploads
}

export function uploadsToScrub(
  { nodeId, checker, damaged }: Dependencies,
  topic: Topic,
): readonly UploadToScrub[] {
  return recordedUploads(topic, rangesLedBy(topic, nodeId)).map(({ at, segment: { upload } }) => ({
    key: at.key,
    bytes: upload?.bytes ?? 0,
    async verify(onPiece) {
      try {
        const damage = await checker.check(at, { upload, onPiece })
        // This ends the alert at once if an operator has put the object back.
        if (damage === undefined) await damaged.repair(at)
        return damage && (await damaged.reportIfInTopic(at, damage)) ? damage.message : undefined
      } catch (error) {
        const { code, message } = asBrokerError(error)
        throw new EastGuardError(code, `${OBJECT_PROBLEM}store cannot be read: ${message}`)
      }
    },
    repair: () => damaged.repair(at),
  }))
}
