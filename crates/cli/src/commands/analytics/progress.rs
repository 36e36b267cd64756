//! Progress of an analytics query, for the status line.

use watershed_client::Progress;

pub(crate) fn update(progress: &Progress) {
    crate::progress::set(describe(progress));
}

fn describe(progress: &Progress) -> String {
    let Progress {
        hot_events,
        hot_events_planned,
        lake_files,
        lake_files_planned,
        lake_events,
        lake_events_planned,
        ..
    } = progress;
    let (read, planned) = (
        hot_events + lake_events,
        hot_events_planned + lake_events_planned,
    );
    let percent = (100 * read)
        .checked_div(planned)
        .unwrap_or_default()
        .min(100);
    format!("{percent} %: {read} of {planned} events, {lake_files} of {lake_files_planned} files")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_the_share_of_planned_events() {
        let nothing = Progress {
            elapsed_ms: 2_400,
            ..Progress::default()
        };
        assert_eq!(describe(&nothing), "0 %: 0 of 0 events, 0 of 0 files");
        let half = Progress {
            hot_events: 10,
            hot_events_planned: 10,
            lake_files: 1,
            lake_files_planned: 3,
            lake_events: 20,
            lake_events_planned: 50,
            elapsed_ms: 61_000,
        };
        assert_eq!(describe(&half), "50 %: 30 of 60 events, 1 of 3 files");
    }
}
