title: Web vitals
description: The 75th percentile of each page view's final value.
range: 1d
variables:
  - {name: page, field: http_route}
panels:
  - title: Largest contentful paint
    query: {measure: lcp, search: "http_route:$page"}
    width: 4
  - title: Interaction to next paint
    query: {measure: inp, search: "http_route:$page"}
    width: 4
  - title: Cumulative layout shift
    query: {measure: cls, search: "http_route:$page"}
    width: 4
  - title: Reports by rating
    query: {search: "event_type:vital http_route:$page", by: vital_rating}
    display: bars
  - title: Poor reports by page
    query: {search: "event_type:vital vital_rating:poor http_route:$page", by: [http_route, vital_name]}
    display: table
