/** The landing page, in both languages. Its program is the first of README.md, which the tests of the manual run. */
import { codeBlocks } from './markdown.ts'
import type { Page } from './pages.ts'

const en = {
  title: 'Your machines as one TypeScript program',
  lead: 'Durable workflows, queues, schedules, objects, locks and calls, in one library for the Node application that you already have.',
  picture: {
    label:
      'One run on two machines. The first charges an order, records that step in your database, and is killed. The second reads the record and ships the order.',
    run: 'one run',
    machine: 'Machine',
    continues: 'continues',
    records: 'records',
    reads: 'reads',
    database: 'Your database',
  },
  program: [
    'Kill it. It continues.',
    'A workflow is an ordinary async function, and each step records its result. Kill this program while it sleeps, and start it again: the order ships, and is not charged twice.',
    'On a laptop the state is in SQLite, with nothing to start. In production it is in your PostgreSQL, or etcd.',
  ],
  overview: 'What it promises, and when not to use it',
  ways: [
    {
      title: 'Jobs and workflows',
      action: 'Build a workflow',
      about: 'For teams who would otherwise run a job queue, a workflow engine, Redis locks and cron side by side.',
      links: [
        ['tutorials/first-workflow.html', 'Your first workflow', 'Five minutes, with a crash and a test'],
        ['contents.html#applications', 'Your first week', 'Ten pages, from a laptop to production'],
        ['contents.html#recipes', 'Recipes', 'An outbox, a saga, a webhook, a nightly job'],
        ['contents.html#coming-from', 'Coming from another tool', 'BullMQ, Temporal, Inngest, DBOS and more'],
      ],
    },
    {
      title: 'A pool of machines',
      action: 'Join your machines',
      about: 'For anyone with several Linux machines: share their files and their cores, through one database.',
      links: [
        ['tutorials/three-machines.html', 'Three machines', 'One command on each'],
        ['guides/files/mount.html', 'Shared files', 'The same folders on every machine'],
        ['guides/compute/exec.html', 'Any program, anywhere', 'Run an executable on another host'],
        ['guides/compute/parallel-make.html', 'Parallel make', 'One build on all of them'],
      ],
    },
    {
      title: 'The course',
      action: 'Learn distributed systems',
      about: 'For students and teachers: run the algorithms of the textbooks in your browser, and break them.',
      links: [
        ['course/', 'The lessons', 'Twelve, from threads to consensus'],
        ['course/playground.html', 'The playground', 'You are the network: deliver, delay or lose each message'],
        ['course/exercises/all.html', 'Graded exercises', 'Write an algorithm, and see the run that breaks it'],
        ['lab/', 'The lab', "From Lamport's clocks to Raft"],
      ],
    },
  ],
  closing: 'A cardumen is a shoal: many fish that move as one. MIT licence.',
}

const es: typeof en = {
  title: 'Tus máquinas como un solo programa de TypeScript',
  lead: 'Flujos de trabajo duraderos, colas, tareas programadas, objetos, cerrojos y llamadas, en una biblioteca para la aplicación de Node que ya tienes.',
  picture: {
    label:
      'Una ejecución en dos máquinas. La primera cobra un pedido, guarda ese paso en tu base de datos y cae. La segunda lee lo guardado y envía el pedido.',
    run: 'una ejecución',
    machine: 'Máquina',
    continues: 'continúa',
    records: 'guarda',
    reads: 'lee',
    database: 'Tu base de datos',
  },
  program: [
    'Se cae, y continúa.',
    'Un flujo de trabajo es una función asíncrona común, y cada paso guarda su resultado. Mata este programa mientras duerme y vuelve a iniciarlo: el pedido se envía, y no se cobra dos veces.',
    'En tu computadora el estado vive en SQLite, sin nada que arrancar. En producción, en tu PostgreSQL o en etcd.',
  ],
  overview: 'Qué promete y cuándo no usarlo (en inglés)',
  ways: [
    {
      title: 'Tareas y flujos',
      action: 'Construye (en inglés)',
      about: 'Para equipos que hoy combinan una cola, un motor de flujos, Redis y cron. Estas páginas están en inglés.',
      links: [
        ['tutorials/first-workflow.html', 'Tu primer flujo de trabajo', 'Cinco minutos, con una caída y una prueba'],
        ['contents.html#applications', 'Tu primera semana', 'Diez páginas, de tu computadora a producción'],
        ['contents.html#recipes', 'Recetas', 'Una saga, una aprobación, una tarea nocturna'],
        ['contents.html#coming-from', 'Si vienes de otra herramienta', 'BullMQ, Temporal, Inngest, DBOS y más'],
      ],
    },
    {
      title: 'Varias máquinas',
      action: 'Une tus máquinas',
      about:
        'Para quien tiene varias máquinas con Linux y quiere compartir archivos y núcleos. Las guías están en inglés.',
      links: [
        ['tutorials/three-machines.es.html', 'Tres máquinas', 'Un comando en cada una'],
        ['guides/files/mount.html', 'Archivos compartidos', 'Las mismas carpetas en cada máquina'],
        ['guides/compute/exec.html', 'Cualquier programa, donde sea', 'Ejecútalo en otra máquina'],
        ['guides/compute/parallel-make.html', 'Make en paralelo', 'Una compilación entre todas'],
      ],
    },
    {
      title: 'El curso',
      action: 'Aprende sistemas distribuidos',
      about: 'Para estudiantes y docentes: ejecuta los algoritmos de los libros en tu navegador, y rómpelos.',
      links: [
        ['course/README.es.html', 'Las lecciones', 'Doce, de los hilos al consenso'],
        [
          'course/playground.es.html',
          'El simulador interactivo',
          'Tú eres la red: entrega, retrasa o pierde cada mensaje',
        ],
        [
          'course/exercises/all.es.html',
          'Ejercicios con nota',
          'Escribe un algoritmo y mira la ejecución que lo rompe',
        ],
        ['lab/README.es.html', 'El laboratorio', 'De los relojes de Lamport a Raft'],
      ],
    },
  ],
  closing: 'Un cardumen: muchos peces que se mueven como uno. Licencia MIT.',
}

/** @throws Error if the overview has no program that the tests run. */
export function landingPages(manual: readonly Page[]): readonly Page[] {
  const overview = manual.find(({ route }) => route === 'overview.md')?.text ?? ''
  const program = overview.match(codeBlocks)?.find((block) => block.startsWith('```ts run\n'))
  if (program === undefined) throw new Error('README.md needs a block "ts run" for the landing page.')
  return [
    { route: 'index.md', text: pageOf(en, program), isForUsers: false },
    { route: 'index.es.md', text: pageOf(es, program), isForUsers: false },
  ]
}

function pageOf(t: typeof en, program: string): string {
  const [heading, ...paragraphs] = t.program
  const actions = t.ways.map(({ action, links }) => `<a href="./${links[0]?.[0]}">${action}</a>`)
  const ways = t.ways.map(({ title, about, links }) => {
    const list = links.map(([address, name, text]) => `<a href="./${address}"><strong>${name}</strong> ${text}</a>`)
    return `<div><h2>${title}</h2><p>${about}</p>${list.join('')}</div>`
  })
  return `<section class="hero">
<div><img src="/logo.svg" alt="Cardumen" width="64" height="64"><h1>${t.title}</h1><p>${t.lead}</p>
<div class="actions">${actions.join('')}</div></div>
${pictureOf(t.picture)}
</section>
<section class="program">
<div><h2>${heading}</h2><p>${paragraphs.join('</p><p>')}</p><a href="./overview.html">${t.overview}</a></div>
<div>

${program.replace('ts run', 'ts main.ts')}

</div>
</section>
<section class="ways">${ways.join('')}</section>
<p class="closing">${t.closing}</p>
`
}

/** The run of the program swims as a shoal over the two machines that execute it. */
function pictureOf(t: typeof en.picture): string {
  const shoal = Array.from({ length: 33 }, (_, at) => {
    const along = (at - 16) / 16
    const x = 212 + 142 * along
    const y = 62 + 56 * along ** 2 + ((at % 3) - 1) * (19 - 7 * along ** 2) + 2 * Math.sin(at * 5)
    const transform = `translate(${x.toFixed(0)} ${y.toFixed(0)}) rotate(${(38 * along).toFixed(0)}) scale(0.85)`
    return `<path d="M0 0l-3 -4v8zq9 -9 19 0q-10 9 -19 0" transform="${transform}" opacity="${(0.7 + 0.3 * along).toFixed(2)}"/>`
  })
  const step = (x: number, y: number, width: number, name: string): string =>
    `<rect class="step" x="${x - width / 2}" y="${y}" width="${width}" height="34" rx="17"/><text class="code" x="${x}" y="${y + 22}">${name}</text>`
  return `<svg class="idea" viewBox="0 0 440 430" role="img" aria-label="${t.label}">
<text class="code" x="220" y="18">order('42')</text>
<g style="color: var(--accent)"><g fill="currentColor">${shoal.join('')}</g><text class="note" x="220" y="116">${t.run}</text></g>
<g style="color: var(--warm)"><rect class="dead" x="1" y="150" width="198" height="116" rx="14"/><text x="100" y="178">${t.machine} A</text>
${step(100, 192, 166, "step('charge')")}<text class="note code" x="100" y="251">✕ kill -9</text>
<path class="arrow" d="M100 274v42m-6 -7l6 7l6 -7"/><text class="note" x="140" y="299">${t.records}</text></g>
<g style="color: var(--good)"><rect x="241" y="150" width="198" height="116" rx="14"/><text x="340" y="178">${t.machine} B</text>
${step(340, 192, 166, "step('ship')")}<text class="note" x="340" y="251">${t.continues}</text>
<path class="arrow" d="M340 316v-42m-6 7l6 -7l6 7"/><text class="note" x="306" y="299">${t.reads}</text></g>
<g style="color: var(--accent)"><rect x="1" y="324" width="438" height="100" rx="14"/><text x="220" y="354">${t.database}</text>
${step(80, 370, 126, '✓ charge')}${step(220, 370, 126, '✓ cool off')}${step(360, 370, 126, '… ship')}</g>
</svg>`
}
