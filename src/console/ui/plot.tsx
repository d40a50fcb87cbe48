// A live time series.

import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'
import type { Point } from '../hooks.ts'
import { Card } from './layout.tsx'

const HEIGHT = 190
const WINDOW_SECONDS_MIN = 30
// These colours are readable in both themes.
const COLOURS = ['#4c7df0', '#d9822b']
const AXIS = { stroke: '#7b8496', grid: { stroke: '#7b849626', width: 1 }, ticks: { show: false } }

interface PlotProps {
  readonly title: string
  readonly series: readonly string[]
  /** One value per series. Null leaves a gap. */
  readonly points: readonly Point<readonly (number | null)[]>[]
  readonly format: (value: number) => string
}

function optionsOf({ series, format }: PlotProps, width: number): uPlot.Options {
  const clock = (seconds: number): string => new Date(seconds * 1000).toLocaleTimeString('sv')
  return {
    width,
    height: HEIGHT,
    cursor: { y: false, drag: { x: false } },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const end = times[times.length - 1] ?? Date.now() / 1000
          return [Math.min(times[0] ?? end, end - WINDOW_SECONDS_MIN), end]
        },
      },
      y: { range: (_plot, _min, max) => [0, Math.max(4, max * 1.15)] },
    },
    axes: [
      { ...AXIS, size: 28, space: 90, values: (_plot, ticks) => ticks.map(clock) },
      { ...AXIS, size: 84, values: (_plot, ticks) => ticks.map((tick) => format(tick)) },
    ],
    series: [
      { class: 'time-series' },
      ...series.map(
        (label, i): uPlot.Series => ({
          label,
          width: 2,
          stroke: COLOURS[i] as string,
          fill: `${COLOURS[i]}18`,
          points: { size: 3 },
          // The legend shows the newest value unless the pointer selects another.
          value: ({ data }, _value, index, at: number | null) => {
            const value = data[index]?.[at ?? data[0].length - 1]
            return typeof value === 'number' ? format(value) : '–'
          },
        }),
      ),
    ],
  }
}

export function Plot(props: PlotProps): VNode {
  const { title, series, points } = props
  const box = useRef<HTMLDivElement>(null)
  useEffect(() => {
    const element = box.current as HTMLDivElement
    const data: uPlot.AlignedData = [
      points.map(({ atMs }) => atMs / 1000),
      ...series.map((_, i) => points.map(({ value }) => value[i] ?? null)),
    ]
    // Rebuilt for each sample, because uPlot computes the idle legend only once.
    const plot = new uPlot(optionsOf(props, element.clientWidth), data, element)
    const observer = new ResizeObserver(() =>
      plot.setSize({ width: element.clientWidth, height: HEIGHT }),
    )
    observer.observe(element)
    return () => {
      observer.disconnect()
      plot.destroy()
    }
  }, [points])
  return (
    <Card title={title}>
      <div class="plot" ref={box} />
    </Card>
  )
}
