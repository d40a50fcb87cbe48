// Link settings for the cluster port.

import { MIB } from '../../../model/topic/policy.ts'
import { LINK_SETTINGS, type LinkSettings } from '../links/settings.ts'

export interface ControlTransportSettings extends LinkSettings {
  /** Send queue limit of a connected link. Further messages are dropped. */
  readonly outboxBytesMax: number
  /** Send queue limit while connecting. Further messages are dropped. */
  readonly dialBytesMax: number
}

export const CONTROL_TRANSPORT_SETTINGS: ControlTransportSettings = {
  ...LINK_SETTINGS,
  outboxBytesMax: 16 * MIB,
  dialBytesMax: MIB / 4,
}
