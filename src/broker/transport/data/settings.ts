// Link settings for the data port.

import { LINK_SETTINGS, type LinkSettings } from '../links/settings.ts'

export interface DataSettings extends LinkSettings {
  /** Write buffer high-water mark. Higher means fewer stalls but more queueing delay. */
  readonly queuedBytesMax: number
  /** Queue limit for control messages per connection. Further ones are dropped. */
  readonly controlBytesMax: number
}

export const DATA_SETTINGS: DataSettings = {
  ...LINK_SETTINGS,
  queuedBytesMax: 256 * 1024,
  controlBytesMax: 1024 * 1024,
}
