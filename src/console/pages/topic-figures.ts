// A topic's figures as text.

import type { ApiDescribedTopic, ApiTopicSummary } from '../../model/http-api.ts'
import type { TopicUsage } from '../../model/topic/usage.ts'
import { bytes, count, exactDuration } from '../format.ts'

export const UNMEASURED = 'A dash means that a leader of the topic is unreachable or is changing.'

export function recordsText({ records, recordsIsUpperBound }: TopicUsage): string {
  return recordsIsUpperBound && records ? `≤ ${count(records)}` : count(records)
}

export function rateText({ records, recordsPerSecond: rate }: TopicUsage): string {
  if (rate === null) return records === null ? '–' : '…'
  return rate > 0 && rate < 0.1 ? '< 0.1/s' : `${count(rate >= 100 ? Math.round(rate) : rate)}/s`
}

/** Only the limits that are in effect. */
export function retentionText({ retention, cleanupPolicy }: ApiTopicSummary): string {
  const limits = [
    retention.ms >= 0 && exactDuration(retention.ms),
    retention.bytes >= 0 && bytes(retention.bytes),
  ]
  return (
    limits.filter(Boolean).join(' or ') || (cleanupPolicy === 'delete' ? 'Unlimited' : 'Compacted')
  )
}

export function usesObjectStore({ policy, remoteStorage }: ApiDescribedTopic): boolean {
  return policy['remote_storage'] === 'enabled' || remoteStorage.uploadedSegments > 0
}

export function remoteFigures({ remoteStorage }: ApiDescribedTopic): Record<string, string> {
  const { uploadedBytes, offloadedBytes, pendingBytes, pendingSegments, lagMs } = remoteStorage
  return {
    Uploaded: bytes(uploadedBytes),
    'Only in the object store': bytes(offloadedBytes),
    'To upload': bytes(pendingBytes),
    'Upload lag': pendingSegments === 0 ? 'None' : `${count(Math.ceil(lagMs / 1000))} s`,
  }
}
