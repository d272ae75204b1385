/** The levels of faults from which exercises choose. Unless a level says otherwise, a crashed member stays down. */
import { withCrashes, withoutCrashes } from '../problems/assumptions.ts'
import type { Assumptions } from '../problems/problem.ts'
import type { Level } from './exercise.ts'
import { stormOrOutagePlan, stormPlan } from './storms.ts'

type Unscored = Omit<Level, 'points'>

const effort = { statesMax: 8_000, seeds: 100, plan: stormPlan }

export const threeMembers: Assumptions = { members: { min: 3, usual: 3, max: 9 } }

export const calm: Unscored = {
  name: 'no-faults',
  about: { en: 'nothing fails', es: 'nada falla' },
  assumptions: { links: 'reliable', faults: [] },
  ...effort,
  seeds: 30,
}

export const reordering: Unscored = {
  name: 'delays',
  about: { en: 'messages are late, and overtake each other', es: 'los mensajes se retrasan y se adelantan entre sí' },
  assumptions: { links: 'reliable', faults: withoutCrashes },
  ...effort,
}

export const crashes: Unscored = {
  name: 'crashes',
  about: {
    en: 'messages are late, and any member can crash',
    es: 'los mensajes se retrasan y puede caer cualquier miembro',
  },
  assumptions: { links: 'reliable', faults: withCrashes, exploration: { crashesMax: 1 } },
  ...effort,
}

export const synchronous: Unscored = {
  name: 'crashes',
  about: { en: 'members crash, but messages are on time', es: 'caen miembros, pero los mensajes llegan a tiempo' },
  assumptions: {
    links: 'reliable',
    faults: ['crash'],
    exploration: { crashesMax: 1, timersFire: 'at-rest', timerFiringsMax: 3 },
  },
  ...effort,
  seeds: 300,
}

export const losses: Unscored = {
  name: 'losses',
  about: {
    en: 'messages are lost or repeated, and members crash',
    es: 'se pierden o repiten mensajes, y caen miembros',
  },
  assumptions: {
    links: 'lossy',
    faults: withCrashes,
    exploration: { lossesMax: 1, duplicatesMax: 1, timerFiringsMax: 1 },
  },
  ...effort,
  plan: stormOrOutagePlan,
}

export const lossesOnly: Unscored = {
  ...losses,
  about: { en: 'messages are lost or repeated', es: 'se pierden o repiten mensajes' },
  assumptions: { ...losses.assumptions, faults: withoutCrashes },
}

export const butFirst: Assumptions = { mortal: ({ members }) => members.slice(1) }

export const minority: Assumptions = {
  admit(faults, { members }) {
    const surplus = faults.filter(({ kind }) => kind === 'crash').slice(Math.floor((members.length - 1) / 2))
    return faults.filter((fault) => !surplus.includes(fault))
  },
}

/** Gives a level its points, and the assumptions that one exercise adds. */
export function level(usual: Unscored, points: Level['points'], added: Assumptions = {}): Level {
  const exploration = { timerFiringsMax: 1, ...usual.assumptions.exploration, ...added.exploration }
  return { ...usual, points, assumptions: { restarts: false, ...usual.assumptions, ...added, exploration } }
}
