// Assembles the parts of this folder.

import { Arrival } from './arrival.ts'
import { serveSurveys } from './local-reports.ts'
import { MarginMeter } from './margin-meter.ts'
import { Surveyor } from './surveyor.ts'

type Dependencies = Parameters<typeof serveSurveys>[0] &
  Omit<ConstructorParameters<typeof Arrival>[0], 'surveyor'>

export interface Margins {
  readonly meter: MarginMeter
  readonly arrival: Arrival
}

export function startMargins(deps: Dependencies): Margins {
  serveSurveys(deps)
  const shared = { surveyor: new Surveyor(deps), ...deps }
  deps.placement.confirmBrokersBy(() => shared.surveyor.responders())
  return { meter: new MarginMeter(shared), arrival: new Arrival(shared) }
}
