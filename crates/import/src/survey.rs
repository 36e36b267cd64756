//! The first reading of the files: their digests, and how their dates and numbers are written.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::error::{Error, Reject};
use crate::event::{self, Event};
use crate::id_set::IdSet;
use crate::identity::Call;
use crate::mapping::{self, Mapped, Mapping};
use crate::number::Evidence;
use crate::options::{Options, Preset};
use crate::presets::Slot;
use crate::properties::Styles;
use crate::read::{self, Input};
use crate::record::{Field, Kind, Reading};
use crate::time::{Order, Time, TimeFormat};
use crate::traits::{AddedCalls, FirstTimes, Traits};

/// The files of one command, and how to read them.
pub struct Import {
    pub(crate) options: Options,
    pub(crate) mapping: Mapping,
    /// The anonymous ids that the files link to users.
    pub(crate) linked: IdSet,
    pub(crate) first_times: FirstTimes,
}

/// A file that was surveyed.
#[derive(Debug)]
pub struct File {
    /// The name of its import, which all files of a folder or an archive share.
    pub import: String,
    /// A digest of its rows, whatever their compression, encoding and separator.
    pub digest: String,
    /// Its rows, valid or not. Each event of a nested list counts, and each added `identify` call.
    pub rows: u64,
    /// Whether a row has an id of its own.
    pub has_ids: bool,
    /// The first and last time, in microseconds since 1970. `None` without a valid row.
    pub range_us: Option<(i64, i64)>,
    /// Decisions about it that the user should know of.
    pub notes: Vec<String>,
    pub(crate) input: Input,
    /// The rows that get an `identify` call for their user properties.
    pub(crate) added: BTreeSet<u64>,
    pub(crate) order: Order,
    pub(crate) styles: Styles,
}

impl File {
    /// The name in messages.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.input.name
    }

    /// Its path, or that of its archive.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.input.path
    }
}

/// The forms and the range of the times of a file. The arrays are indexed by [`Order`].
#[derive(Default)]
struct Dates {
    /// The first time that only this order can read, with its line.
    only: [Option<String>; 2],
    /// The first time that the orders read differently, with its line.
    ambiguous: Option<String>,
    ranges_us: [Option<(i64, i64)>; 2],
}

impl Dates {
    /// `others` says which orders the other files of the import have.
    fn order(&self, others: [bool; 2]) -> Result<Order, Error> {
        let ask = |what| {
            Err(Error::Options(format!(
                "{what}; pass --time-format dmy or --time-format mdy"
            )))
        };
        match (&self.only, &self.ambiguous, others) {
            ([Some(day), Some(month)], ..) => ask(format!(
                "{day} starts with the day, but {month} with the month"
            )),
            ([Some(_), None], ..) | ([None, None], None, _) | ([None, None], _, [true, false]) => {
                Ok(Order::DayFirst)
            }
            ([None, Some(_)], ..) | (.., [false, true]) => Ok(Order::MonthFirst),
            (_, Some(time), _) => ask(format!("{time} may start with the day or with the month")),
        }
    }
}

#[derive(Default)]
struct Survey {
    rows: u64,
    has_ids: bool,
    /// Whether a time does not depend on the zone.
    has_exact_times: bool,
    added: AddedCalls,
    dates: Dates,
    columns: BTreeMap<String, Evidence>,
    /// The slots that a row has a column for.
    named: Vec<Slot>,
    /// The names of the fields of the first row.
    first: Option<String>,
}

impl Survey {
    fn add(
        &mut self,
        line: u64,
        row: &Mapped<'_, '_>,
        event: Result<&Event<'_, '_>, &Reject>,
        options: &Options,
        first_times: &mut FirstTimes,
    ) {
        for slot in &row.named {
            if !self.named.contains(slot) {
                self.named.push(*slot);
            }
        }
        self.first.get_or_insert_with(|| {
            row.fields
                .iter()
                .map(|field| field.name.as_ref())
                .collect::<Vec<_>>()
                .join(", ")
        });
        let (Some(text), Ok(event)) = (row.text(Slot::Time), event) else {
            return;
        };
        let (times, dates) = (options.time_format.read(text), &mut self.dates);
        let example = match times {
            [None, None] => return,
            [Some(_), None] => Some(&mut dates.only[0]),
            [None, Some(_)] => Some(&mut dates.only[1]),
            [day_first, month_first] => (day_first != month_first).then_some(&mut dates.ambiguous),
        };
        if let Some(example) = example {
            example.get_or_insert_with(|| format!("line {line}: `{text:.60}`"));
        }
        for (time, range) in times.into_iter().zip(&mut dates.ranges_us) {
            if let Some(us) = time.and_then(|time| event::moment(row, Some(time), options).ok()) {
                *range =
                    Some(range.map_or((us, us), |(first, last)| (first.min(us), last.max(us))));
            }
        }
        self.has_exact_times |= matches!(times[0], Some(Time::Exact(_)));
        if let Some(traits) = Traits::of(row, event, options)
            && let Ok(time_us) =
                event::moment(row, times[0].filter(|_| times[0] == times[1]), options)
        {
            first_times.add(&traits, time_us);
            if event.call != Call::Identify {
                self.added.offer(&traits, time_us, self.rows);
            }
        }
        self.has_ids |= event.has_own_id();
        for (place, field) in row.fields.iter().enumerate() {
            if field.kind != Kind::Cell
                || field.raw.is_empty()
                || field.is_missing_mark()
                || event.has_column(place)
            {
                continue;
            }
            match self.columns.get_mut(field.name.as_ref()) {
                Some(column) => column.add(line, &field.raw),
                None => self
                    .columns
                    .entry(field.name.to_string())
                    .or_default()
                    .add(line, &field.raw),
            }
        }
    }
}

fn digest(hasher: &mut Xxh3, fields: Result<&[Field<'_>], &Reject>) {
    for field in fields
        .unwrap_or_default()
        .iter()
        .filter(|field| !field.raw.is_empty())
    {
        let hash = xxh3_64(field.name.as_bytes()).rotate_left(1) ^ xxh3_64(field.raw.as_bytes());
        hasher.update(&hash.to_le_bytes());
    }
    hasher.update(b"\n");
}

/// The name of a file without its extensions, in characters that need no quotes in a shell.
fn stem(name: &str) -> String {
    let last = Path::new(name)
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    let stem = last.split('.').next().unwrap_or_default().chars().take(60);
    let stem: String = stem
        .map(|next| {
            if next.is_alphanumeric() || next == '-' {
                next
            } else {
                '_'
            }
        })
        .collect();
    match stem.trim_start_matches('-') {
        "" => "import".to_owned(),
        stem => stem.to_owned(),
    }
}

impl Import {
    /// An import with these options.
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self {
            mapping: Mapping::new(&options),
            options,
            linked: IdSet::default(),
            first_times: FirstTimes::default(),
        }
    }

    /// Reads a file, a zip archive or a folder, which messages call `name`. `progress` gets the
    /// name of a file and its rows so far.
    ///
    /// # Errors
    /// [`Error`] when a file is damaged or ambiguous, or lacks a column that an option names.
    pub fn survey(
        &mut self,
        path: &Path,
        name: &str,
        progress: &dyn Fn(&str, u64),
    ) -> Result<Vec<File>, Error> {
        let (mut inputs, mut surveyed) = (Vec::new(), Vec::new());
        read::inputs(path, name, &mut inputs)?;
        for input in &inputs {
            surveyed.push(
                self.survey_file(input, progress)
                    .map_err(|error| error.in_file(&input.name))?,
            );
        }
        self.check_columns(&surveyed)
            .map_err(|error| error.in_file(name))?;
        let orders = [0, 1].map(|order| {
            surveyed
                .iter()
                .any(|(_, survey)| survey.dates.only[order].is_some())
        });
        let all: String = surveyed
            .iter()
            .map(|(file, _)| file.digest.as_str())
            .collect();
        let import = format!("{}-{:08x}", stem(name), xxh3_64(all.as_bytes()) >> 32);
        let decided = surveyed.into_iter().map(|(file, Survey { dates, .. })| {
            let order = dates
                .order(orders)
                .map_err(|error| error.in_file(file.name()))?;
            Ok(File {
                import: import.clone(),
                order,
                range_us: dates.ranges_us[order as usize],
                ..file
            })
        });
        decided.collect()
    }

    /// A column may be missing from some files, because JSON leaves out what is empty.
    fn check_columns(&self, files: &[(File, Survey)]) -> Result<(), Error> {
        let Some(first) = files.iter().find_map(|(_, survey)| survey.first.as_ref()) else {
            return Ok(());
        };
        let lacks = |slot| {
            files
                .iter()
                .all(|(_, survey)| !survey.named.contains(&slot))
        };
        let missing = match mapping::named(&self.options).find(|(slot, ..)| lacks(*slot)) {
            Some((_, flag, path)) => format!("{flag}: there is no column `{path}`"),
            None if lacks(Slot::Time) => {
                "the preset finds no time; name its column with --time".to_owned()
            }
            None => return Ok(()),
        };
        Err(Error::Options(format!(
            "{missing}. The first row has {first:.1000}"
        )))
    }

    fn survey_file(
        &mut self,
        input: &Input,
        progress: &dyn Fn(&str, u64),
    ) -> Result<(File, Survey), Error> {
        let Self {
            options,
            mapping,
            linked,
            first_times,
        } = self;
        let (mut survey, mut hasher) = (Survey::default(), Xxh3::new());
        let is_time = |name: &str| mapping.is_time(name);
        let mut reading = Reading::new(&is_time, options.encoding.as_deref());
        let has_distinct_ids = matches!(options.preset, Some(Preset::PostHog | Preset::Mixpanel));
        input.read(&mut reading, &mut |line, fields| {
            digest(&mut hasher, fields.as_ref().copied());
            let mut each = |row: Result<&Mapped<'_, '_>, Reject>| {
                survey.rows += 1;
                if survey.rows.is_multiple_of(8_192) {
                    progress(&input.name, survey.rows);
                }
                let Ok(row) = row else {
                    return Ok(());
                };
                let event = Event::of(row, options, &input.name);
                survey.add(line, row, event.as_ref(), options, first_times);
                let link = event
                    .ok()
                    .filter(|_| has_distinct_ids)
                    .and_then(|event| event.ids.of_link(event.call, options.preset));
                let Some(link) = link else { return Ok(()) };
                let anonymous = link.previous.or(link.anonymous);
                if let (Some(Preset::PostHog), Some(id), Some(user)) =
                    (options.preset, &anonymous, link.actor)
                {
                    first_times.link(id, &user);
                }
                Ok(anonymous.map_or(Ok(()), |id| linked.insert(&id))?)
            };
            match fields {
                Ok(fields) => mapping.events(fields, &mut each),
                Err(reject) => each(Err(reject)),
            }
        })?;
        let styles = Styles::decide(
            std::mem::take(&mut survey.columns),
            options.decimal,
            &mut reading,
        )?;
        let added = std::mem::take(&mut survey.added).rows();
        let is_local = matches!(options.time_format, TimeFormat::Local);
        if options.preset == Some(Preset::Mixpanel)
            && options.zone.is_some()
            && survey.has_exact_times
            && !is_local
        {
            reading.notes.push("the time zone has no effect on these times; if the project exports local time, as those from before 2023 do, add --time-format local".to_owned());
        }
        let file = File {
            import: String::new(),
            digest: format!("{:016x}", hasher.digest()),
            rows: survey.rows + added.len() as u64,
            added,
            has_ids: survey.has_ids,
            range_us: None,
            notes: reading.notes,
            input: input.clone(),
            order: Order::DayFirst,
            styles,
        };
        Ok((file, survey))
    }
}
