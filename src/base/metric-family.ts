// Labelled metrics whose owner keeps the numbers, so that an update is a plain addition.

export interface Series {
  /** For histograms: `_bucket`, `_sum` or `_count`. */
  readonly suffix?: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

export interface MetricFamily {
  readonly name: string
  readonly help: string
  readonly type: 'counter' | 'gauge' | 'histogram'
  /** Called at each scrape. The owner must bound the number of series. */
  readonly read: () => readonly Series[]
}

/** The family in the Prometheus text format. */
export function renderFamily({ name, help, type, read }: MetricFamily): string {
  const lines = read().map(({ suffix = '', labels, value }) => {
    const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escapeLabel(text)}"`)
    const labelText = pairs.length === 0 && type === 'histogram' ? '' : `{${pairs.join(',')}}`
    return `${name}${suffix}${labelText} ${value}\n`
  })
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`
}

function escapeLabel(text: string): string {
  return text.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')
}
