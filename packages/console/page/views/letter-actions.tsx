// The actions on dead letters, and their previews.

import type { JSX } from 'preact'
import { Action, type Plan } from '../actions.js'
import { call, type InputOf, type OutputOf } from '../calls.js'
import { count, counted } from '../format.js'
import { EditLink } from '../forms.js'
import { Note, Preview, Table, Text } from '../parts.js'

type Choice = Omit<InputOf<'redrive'>, 'limit' | 'waitMs'>

async function planFor(how: 'redrive' | 'discard', choice: Choice): Promise<Plan> {
  const plan: OutputOf<'planRedrive' | 'planDiscard'> =
    how === 'redrive' ? await call('planRedrive', choice) : await call('planDiscard', choice)
  const {
    count: matching,
    errors,
    ends,
    letters: [first],
  } = plan.list
  if (matching === 0) return { effect: 'No such dead letter is pending any more.' }
  const { redriven: chosen, superseded = 0 } =
    'redriven' in plan.report ? plan.report : { redriven: plan.report.discarded }
  const { missing = [], taken = 0 } = 'missing' in plan ? plan : {}
  const left = `${counted(superseded, 'dead letter')} cannot be redriven, because a compacted topic has a newer record with the same key.`
  if (chosen === 0) return { effect: left }
  const letters = <strong>{counted(chosen, 'dead letter')}</strong>
  const rows = errors
    .slice(0, 8)
    .map(({ pattern, topic, group, count: each }) => [
      <Text key="error" text={pattern} />,
      <Text key="group" text={`${group} of ${topic}`} />,
      count(each),
    ])
  return {
    effect: (
      <>
        {how === 'redrive' ? (
          <p>
            {letters} will be delivered again, each only to the group that failed it, unless its topic is compacted.
          </p>
        ) : (
          <p>
            {letters} will never be delivered. The records stay in {choice.topic}, but cannot be redriven.
          </p>
        )}
        {superseded > 0 && <p>{left}</p>}
        {taken > 0 && (
          <p class="error">
            Other jobs now have the ids of at least {counted(taken, 'letter')}. The redrive of such a letter runs
            nothing.
          </p>
        )}
        {missing.map(({ topic, group, count: each }) => (
          <p key={`${topic}/${group}`} class="error">
            <Text
              text={`The group ${group} of ${topic} no longer exists. Nobody gets its ${counted(each, 'letter')}, unless a group of that name starts again.`}
            />
          </p>
        ))}
        {matching === 1 && first && (
          <p class="line">
            <span class="mono">
              {first.partition}/{first.offset}
            </span>
            <strong>
              <Text text={first.key?.text ?? ''} />
            </strong>
            <Preview shown={first.value} />
          </p>
        )}
        <Table head={['*Error', 'Group', '#Letters']} rows={rows} empty="" />
        {errors.length > rows.length && <Note>And {counted(errors.length - rows.length, 'other error')}.</Note>}
      </>
    ),
    // `ends` limits the action to the letters in the preview.
    run: async () => {
      if (how === 'discard')
        return `Discarded ${counted((await call('discard', { ...choice, ends })).discarded, 'dead letter')}.`
      return `Redrove ${counted((await call('redrive', { ...choice, ends })).redriven, 'dead letter')}.`
    },
  }
}

export function LetterActions({ choice, all = '' }: { choice: Choice; all?: string }): JSX.Element {
  return (
    <span class="actions">
      {choice.offset !== undefined && (
        <EditLink topic={choice.topic} partition={choice.partition} offset={choice.offset} />
      )}
      <Action
        label={`Redrive${all}`}
        title="Redrive dead letters?"
        topic={choice.topic}
        isPrimary={all !== ''}
        plan={() => planFor('redrive', choice)}
      />
      <Action
        label={`Discard${all}`}
        title="Discard dead letters?"
        topic={choice.topic}
        isDestructive
        plan={() => planFor('discard', choice)}
      />
    </span>
  )
}
