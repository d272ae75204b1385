<!-- The search button and its dialog. The ranking and the texts load when it first opens. -->
<script setup>
import { withBase } from 'vitepress'
import { computed, onMounted, ref, shallowRef, watch } from 'vue'
import { languageOf, words } from './words.ts'

const props = defineProps(['language'])
const t = computed(() => words[props.language])
const dialog = ref()
const query = ref('')
const chosen = ref(0)
const search = shallowRef()
const hasFailed = ref(false)
const hits = computed(() => search.value?.(query.value, props.language) ?? [])
const status = computed(() => {
  if (search.value === undefined) return hasFailed.value ? t.value.unavailable : t.value.loading
  if (query.value.trim() === '') return t.value.hint
  return hits.value.length === 0 ? t.value.nothing : `${t.value.results}: ${hits.value.length}`
})
let loading

function open() {
  dialog.value.showModal()
  dialog.value.querySelector('input').select()
  loading ??= load()
}

async function load() {
  hasFailed.value = false
  try {
    const [{ createSearch }, response] = await Promise.all([
      import('../search/ranking.ts'),
      fetch(withBase('/search.json')),
    ])
    search.value = createSearch(await response.json())
  } catch {
    hasFailed.value = true
    loading = undefined
  }
}

function move(by) {
  if (hits.value.length > 0) chosen.value = (chosen.value + by + hits.value.length) % hits.value.length
}

const chosenLink = () => dialog.value.querySelector('[aria-selected=true]')
watch(hits, () => (chosen.value = 0))
watch(chosen, () => chosenLink()?.scrollIntoView({ block: 'nearest' }), { flush: 'post' })
onMounted(() =>
  addEventListener('keydown', (event) => {
    const isTyping = event.target.closest?.('input, textarea, select, [contenteditable]')
    if (event.ctrlKey || event.metaKey ? event.key !== 'k' : event.key !== '/' || isTyping) return
    event.preventDefault()
    open()
  }),
)
</script>

<template>
  <button class="tool find" :aria-label="t.search" aria-keyshortcuts="/ Control+K" @click="open">
    <svg viewBox="0 0 20 20" aria-hidden="true"><circle cx="9" cy="9" r="6" /><path d="M13.5 13.5L18 18" /></svg>
    <span>{{ t.search }}</span>
  </button>
  <dialog ref="dialog" class="search" :aria-label="t.search" @click.self="dialog.close()">
    <form @submit.prevent="chosenLink()?.click()">
      <!-- With v-model, a phone's keyboard would give no results until the word ends. -->
      <input
        :value="query" role="combobox" autocomplete="off" autocapitalize="off" spellcheck="false" enterkeyhint="go"
        aria-controls="search-hits" :aria-label="t.search" :placeholder="t.placeholder" :aria-expanded="hits.length > 0"
        :aria-activedescendant="hits.length > 0 ? `search-hit-${chosen}` : undefined"
        @input="query = $event.target.value" @keydown.down.prevent="move(1)" @keydown.up.prevent="move(-1)"
      >
      <button type="button" class="tool" @click="dialog.close()">{{ t.close }}</button>
    </form>
    <div v-show="hits.length > 0" id="search-hits" role="listbox" :aria-label="t.results">
      <a
        v-for="(hit, at) in hits" :id="`search-hit-${at}`" :key="hit.address" role="option" :aria-selected="at === chosen"
        :href="withBase(`/${hit.address}`)" :lang="languageOf(hit.address)" @click="dialog.close()"
      >
        <small v-if="languageOf(hit.address) !== language" :lang="language">{{ t.otherLanguage }}</small>
        <strong>{{ hit.title }}</strong><template v-if="hit.heading"> › {{ hit.heading }}</template>
        <p><template v-for="word in hit.excerpt"><mark v-if="word.isMatch">{{ word.text }}</mark><template v-else>{{ word.text }}</template></template></p>
      </a>
    </div>
    <p role="status">{{ status }}</p>
  </dialog>
</template>
